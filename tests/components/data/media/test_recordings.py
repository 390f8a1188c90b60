"""Recordings as cameras write them: times, formats, TIFF stacks, bit depths and size limits."""

import struct
import subprocess
import zlib

import numpy as np
import pytest
import tifffile
from imageio_ffmpeg import get_ffmpeg_exe
from PIL import Image

from components.data.media import decoder
from components.data.media.files import is_image, is_video
from components.data.media.frame_iterators import iter_images
from components.data.media.images import image_size, read_image
from components.data.media.seeking import clean_timestamps
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from components.data.sources.find_clips import find_clips
from components.data.store.reader import FrameStore
from components.data.store.writer import prepare
from registry.build import build
from tests.support.frames import iter_frames

H264 = "-c:v libx264 -pix_fmt yuv420p"


def gray_frames(length=8):
    """Frames (T, 32, 48) of a moving bar that fades from 240, on a background of 30."""
    frames = np.full((length, 32, 48), 30, np.uint8)
    for t, frame in enumerate(frames):
        frame[:, 4 * t % 40 :][:, :8] = 240 - 25 * (t % 8)
    return frames


def encode(path, frames, options="", fps=30):
    pixel_format = "gray" if frames.dtype == np.uint8 else "gray16le"
    command = [get_ffmpeg_exe(), "-v", "error", "-f", "rawvideo", "-pix_fmt", pixel_format]
    command += ["-s", f"{frames.shape[2]}x{frames.shape[1]}", "-r", str(fps), "-i", "-"]
    subprocess.run([*command, *options.split(), path], input=frames.tobytes(), check=True)
    return path


def prepare_recordings(reader_name, raw, out, **options):
    reader = build({"type": f"readers/{reader_name}", "raw": str(raw), **options}, "", "readers")
    prepare(reader, out, origin={}, image_size=16)
    return FrameStore(out, 16), reader.notes


def red_channel(frames):
    return np.array(list(frames))[..., 0]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "options", "fps", "ticks"),
    [
        ("fast.avi", "-c:v mjpeg", 1000, range(8)),
        ("fast.mp4", H264, 5000, range(8)),
        ("rounded.mkv", H264, 2000, range(8)),
        ("b_frames.avi", H264, 30, range(8)),
        ("late_start.mts", f"{H264} -f mpegts", 30, range(8)),
        ("variable.mp4", f"{H264} -vf setpts=N*N -fps_mode vfr", 30, np.arange(8) ** 2),
        ("dropped.avi", "-c:v mjpeg -vf select=n-3 -fps_mode vfr", 30, [0, 1, 2, 4, 5, 6, 7]),
    ],
)
def test_timestamps_are_those_of_the_container(tmp_path, name, options, fps, ticks):
    path = encode(tmp_path / name, gray_frames(), options, fps)
    reader, downscaled = VideoReader(path), VideoReader(path)
    assert len(list(downscaled.iter_part(range(100), side=32))) == len(ticks)
    for each in (reader, downscaled):
        np.testing.assert_allclose(each.timestamps(), np.array(ticks) / fps, atol=1e-6)
    assert downscaled._checksums is None  # it needed no second pass
    if "variable" not in name:
        assert reader.native_fps == pytest.approx(fps)
    write_video(tmp_path / "overlay.mp4", reader, reader.fps)
    assert len(VideoReader(tmp_path / "overlay.mp4")) == len(ticks)


@pytest.mark.parametrize("name", ["raw.h264", "raw.mjpeg", "raw.m2v"])
def test_raw_streams_have_no_times(tmp_path, name):
    reader = VideoReader(encode(tmp_path / name, gray_frames(), fps=50))
    assert (reader.timestamps(), reader.native_fps, reader.fps) == (None, None, 25)
    assert len(list(iter_frames(reader.path))) == 8


def test_gif_timestamps_add_up_its_delays(tmp_path):
    first, *others = map(Image.fromarray, gray_frames(3))
    first.save(tmp_path / "a.gif", save_all=True, append_images=others, duration=[20, 150, 40])
    np.testing.assert_allclose(VideoReader(tmp_path / "a.gif").timestamps(), [0, 0.02, 0.17])


def test_time_continues_where_the_clock_of_concatenated_recordings_restarts():
    times = clean_timestamps([500, 540, 580, 100, 140], 25)
    np.testing.assert_allclose(times, [0, 0.04, 0.08, 0.12, 0.16])


@pytest.mark.parametrize("compression", [None, "tiff_lzw", "tiff_adobe_deflate"])
@pytest.mark.parametrize("gain", [1, 16])
def test_tiff_stacks_are_videos(tmp_path, compression, gain):
    frames, path = gray_frames(), tmp_path / "stack.tif"
    first, *others = map(Image.fromarray, frames if gain == 1 else frames.astype(np.uint16) * gain)
    first.save(path, save_all=True, append_images=others, compression=compression)
    reader = VideoReader(path)
    assert (is_video(path), is_image(path)) == (True, False)
    assert (reader.timestamps(), reader.native_fps, len(reader)) == (None, None, 8)
    np.testing.assert_array_equal(red_channel(iter_frames(path)), frames)
    np.testing.assert_array_equal(red_channel(map(reader.read, (6, 1))), frames[[6, 1]])


@pytest.mark.parametrize(
    "options",
    [
        {"bigtiff": True, "byteorder": ">"},
        {"imagej": True, "truncate": True, "byteorder": ">"},  # ImageJ's layout beyond 4 GB
        {"truncate": True},
    ],
)
def test_layouts_of_tiff_stacks(tmp_path, options):
    colour = gray_frames()[..., None] // np.array([1, 2, 4], np.uint8)
    data = colour if "imagej" in options else colour.astype(np.uint16) * 4
    tifffile.imwrite(tmp_path / "a.tif", data, photometric="rgb", **options)
    np.testing.assert_array_equal(list(iter_frames(tmp_path / "a.tif")), colour)


def test_a_thumbnail_does_not_make_a_stack(tmp_path):
    with tifffile.TiffWriter(tmp_path / "a.tif") as file:
        file.write(gray_frames()[0])
        file.write(gray_frames()[0, ::4, ::4], subfiletype=1)
    assert is_image(tmp_path / "a.tif")


def test_unusable_tiff_stacks_are_reported(tmp_path):
    with tifffile.TiffWriter(tmp_path / "cut.tif") as file:
        for frame in gray_frames():
            file.write(frame, metadata=None)
    data = (tmp_path / "cut.tif").read_bytes()
    (tmp_path / "cut.tif").write_bytes(data[: len(data) * 9 // 16])
    with pytest.warns(UserWarning, match="damaged or cut short: 4 of"):
        assert len(VideoReader(tmp_path / "cut.tif")) == 4
    hyperstack = gray_frames().reshape(4, 2, 32, 48)
    tifffile.imwrite(tmp_path / "two.tif", hyperstack, imagej=True, metadata={"axes": "TCYX"})
    with pytest.raises(OSError, match="hyperstack of channels and frames"):
        len(VideoReader(tmp_path / "two.tif"))


@pytest.mark.parametrize("suffix", [".png", ".tif"])
@pytest.mark.parametrize("bits", [10, 12, 16])
def test_a_folder_of_deep_frames_has_one_scale(tmp_path, suffix, bits):
    frames = gray_frames()  # the last ones alone would need fewer bits
    paths = [tmp_path / f"{t}{suffix}" for t in range(8)]
    for path, frame in zip(paths, frames.astype(np.uint16) << (bits - 8)):
        frame[5, 46] = 65535  # a hot pixel
        Image.fromarray(frame).save(path)
    frames[:, 5, 46] = 255
    np.testing.assert_array_equal(red_channel(iter_frames(tmp_path)), frames)
    np.testing.assert_array_equal(red_channel(iter_images(paths[6:])), frames[6:])
    np.testing.assert_array_equal(find_clips(tmp_path)[0].read(7)[..., 0], frames[7])
    np.testing.assert_array_equal(read_image(paths[0])[..., 0], frames[0])


def test_floating_point_images_are_read(tmp_path):
    tifffile.imwrite(tmp_path / "a.tif", gray_frames()[0].astype(np.float32) / 256)
    np.testing.assert_array_equal(read_image(tmp_path / "a.tif")[..., 0], gray_frames()[0])


@pytest.mark.parametrize("pixel_format", ["gray16le", "gbrp16le"])
def test_twelve_bits_in_a_video_of_sixteen(tmp_path, pixel_format):
    frames = gray_frames()
    options = f"-c:v ffv1 -pix_fmt {pixel_format}"
    reader = VideoReader(encode(tmp_path / "a.mkv", frames.astype(np.uint16) * 16, options))
    np.testing.assert_allclose(red_channel(reader), frames, atol=1)
    np.testing.assert_allclose(red_channel(map(reader.read, (7, 2))), frames[[7, 2]], atol=1)
    assert reader._cursor.is_seekable


def test_images_beyond_the_limit_are_refused_from_their_headers(tmp_path):
    header = b"IHDR" + struct.pack(">IIBBBBB", 20000, 20000, 8, 2, 0, 0, 0)
    png = b"\x89PNG\r\n\x1a\n\0\0\0\r" + header + struct.pack(">I", zlib.crc32(header))
    (tmp_path / "a.png").write_bytes(png + b"\0\0\0\0IDAT")
    tifffile.imwrite(tmp_path / "a.tif", gray_frames(5), photometric="minisblack")
    with tifffile.TiffFile(tmp_path / "a.tif", mode="r+") as file:
        for tag in ("ImageWidth", "ImageLength"):
            file.pages.first.tags[tag].overwrite(20000)
    for read, name in ((read_image, "a.png"), (image_size, "a.png"), (read_image, "a.tif")):
        with pytest.raises(OSError, match=r"20000 x 20000 pixels.* limit of 268,435,456\."):
            read(tmp_path / name)
    with pytest.raises(OSError, match=r"20000 x 20000 pixels.* limit of 67,108,864\."):
        len(VideoReader(tmp_path / "a.tif"))


@pytest.mark.parametrize("name", ["a.mp4", "a.gif"])
def test_videos_beyond_the_limit_are_refused(tmp_path, monkeypatch, name):
    monkeypatch.setattr(decoder, "MAX_FRAME_PIXELS", 48 * 32 - 1)
    with pytest.raises(OSError, match="48 x 32 pixels, which exceeds the limit"):
        len(VideoReader(encode(tmp_path / name, gray_frames())))


@pytest.mark.parametrize(("name", "options"), [("video", {"autocrop": False}), ("images", {})])
def test_prepare_reads_every_video_of_a_folder_and_names_other_files(tmp_path, name, options):
    (raw := tmp_path / "raw").mkdir()
    for file, codec in (("a.h264", ""), ("a.wmv", ""), ("b.MTS", "-f mpegts"), ("c.rec", "-f avi")):
        encode(raw / file, gray_frames(), codec, fps=25)
    tifffile.imwrite(raw / "d.tif", gray_frames())
    (raw / "protocol.txt").write_text("day 1")
    store, notes = prepare_recordings(name, raw, tmp_path / "set", **options)
    assert store.names() == ["a.h264", "a.wmv", "b", "c", "d"]
    assert store.lengths.tolist() == [8] * 5
    assert len(notes) == 1
    assert "protocol.txt" in notes[0]
    assert [store.recording_size(clip) for clip in range(5)] == [(48, 32)] * 5
    assert store.recording_timestamps(0) is store.recording_timestamps(4) is None
    np.testing.assert_allclose(store.recording_timestamps(1), np.arange(8) / 25)
    assert len(list(find_clips(raw / "c.rec")[0])) == 8


def test_prepare_says_why_no_image_of_a_folder_was_read(tmp_path):
    (tmp_path / "raw").mkdir()
    (tmp_path / "raw/a.ppm").write_bytes(b"P6 60000 60000 255\n" + bytes(64))
    with pytest.raises(ValueError, match=r"a\.ppm' has 60000 x 60000 pixels"):
        prepare_recordings("video", tmp_path / "raw", tmp_path / "set")


LONG_GAP = "-vf select=lt(n\\,10)+gt(n\\,19) -fps_mode passthrough"


@pytest.mark.parametrize(
    ("name", "options", "ticks"),
    [
        ("gap.avi", f"-c:v mjpeg {LONG_GAP}", [*range(10), *range(20, 40)]),
        ("gap.mkv", f"{H264} {LONG_GAP}", [*range(10), *range(20, 40)]),
        ("gap.MTS", f"{H264} {LONG_GAP}", [*range(10), *range(20, 40)]),
        ("late_start.mkv", f"{H264} -output_ts_offset 5", range(40)),
    ],
)
def test_frames_that_were_never_recorded_are_not_damage(tmp_path, name, options, ticks):
    reader = VideoReader(encode(tmp_path / name, gray_frames(40), options, fps=25))
    np.testing.assert_allclose(reader.timestamps(), np.array(ticks) / 25, atol=1e-6)
    assert reader.missing == 0


def test_a_hole_in_a_transport_stream_is_damage(tmp_path):
    path = encode(tmp_path / "clip.MTS", gray_frames(80), f"{H264} -g 5")
    content = bytearray(path.read_bytes())
    start, length = len(content) // 2, len(content) // 5
    content[start : start + length] = bytes(length)
    path.write_bytes(content)
    reader = VideoReader(path, warn=False)
    assert len(reader) + reader.missing == 80
    assert reader.missing > 5


@pytest.mark.parametrize("suffix", [".jpg", ".png", ".tif"])
def test_the_size_of_a_turned_photograph_is_that_of_its_pixels(suffix, tmp_path):
    exif, file = Image.Exif(), tmp_path / f"turned{suffix}"
    exif[0x0112] = 6  # a quarter turn
    Image.new("RGB", (30, 20)).save(file, exif=exif)
    assert image_size(file) == read_image(file).shape[1::-1] == (20, 30)
