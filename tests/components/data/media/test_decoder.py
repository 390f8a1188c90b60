"""What is asked of PyAV: pixels, orientation, seeking, damage, and local files only."""

import functools
import os
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import cv2
import numpy as np
import pytest
from imageio_ffmpeg import get_ffmpeg_exe

from components.data.media import decoder
from components.data.media.decoder import VideoDecoder
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from tests.support.paths import ROOT
from tests.support.platforms import posix_only

H264 = "-c:v libx264 -preset veryfast -g 10"


def ffmpeg(*words):
    command = [get_ffmpeg_exe(), "-v", "error", *words]
    return subprocess.run(command, check=True, capture_output=True).stdout


def pattern(path, options=H264, seconds=0.2):
    """Write FFmpeg's moving test pattern, 64 x 48 at 25 frames per second."""
    ffmpeg("-f", "lavfi", "-i", f"testsrc2=s=64x48:d={seconds}", *options.split(), path)
    return path


@pytest.mark.slow
@pytest.mark.parametrize("pixel_format", ["yuv420p", "yuvj420p", "yuv444p", "yuv422p", "gray"])
def test_pixels_are_those_that_opencv_reads(tmp_path, pixel_format):
    path = pattern(tmp_path / "a.mp4", f"{H264} -pix_fmt {pixel_format} -s 66x50")
    capture = cv2.VideoCapture(str(path))
    for frame in VideoReader(path):
        np.testing.assert_allclose(frame, capture.read()[1][..., ::-1].astype(int), atol=3)
        assert frame.flags.c_contiguous
        assert frame.flags.writeable


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "options"),
    [
        ("variable.mp4", f"{H264} -vf setpts=PTS+N*N/500/TB -fps_mode passthrough"),
        ("b_frames.avi", H264),
        ("no_index.ts", H264),
        ("looped.mkv", "-c:v ffv1 -vf loop=-1:7 -frames:v 400"),
    ],
)
def test_late_frames_are_found_without_decoding_the_earlier_ones(
    tmp_path, monkeypatch, name, options
):
    reader = VideoReader(pattern(tmp_path / name, options, seconds=16))
    frames, decoded, decode = list(reader), [], VideoDecoder._decode_packets

    def counted(self, *packets):
        for item in decode(self, *packets):
            decoded.append(item[0])
            yield item

    monkeypatch.setattr(VideoDecoder, "_decode_packets", counted)
    wanted = [250, 251, 255, 399]
    np.testing.assert_array_equal(list(reader.pick(wanted)), [frames[t] for t in wanted])
    assert len(decoded) < 100
    with pytest.raises(OSError, match="ends before frame 400"):
        list(reader.pick([400]))


def test_the_colours_of_an_hdr_video_are_mapped_by_one_reformatter(tmp_path, monkeypatch):
    """Each new one takes seconds, and the labelling page asks for each frame in a new thread."""
    tags = "-vf setparams=color_primaries=bt2020:color_trc=arib-std-b67:colorspace=bt2020nc"
    path, used = pattern(tmp_path / "a.mp4", f"{H264} {tags}"), []

    class Reformatter:
        def reformat(self, frame, width, height, pixel_format, **options):
            used.append((self, options["dst_color_trc"]))
            return frame.reformat(width, height, pixel_format)

    monkeypatch.setattr(decoder, "VideoReformatter", Reformatter)
    fresh = functools.cache(decoder._shared_reformatter.__wrapped__)
    monkeypatch.setattr(decoder, "_shared_reformatter", fresh)
    for index in range(3):
        thread = threading.Thread(target=next, args=[VideoReader(path).iter_candidates(index)])
        thread.start()
        thread.join()
    assert used == [(used[0][0], 1)] * 3


def test_a_raw_stream_is_read_in_any_order(tmp_path):
    reader = VideoReader(pattern(tmp_path / "a.mjpeg", "", seconds=2))
    frames = list(reader)
    for index in (49, 3, 30):
        np.testing.assert_array_equal(reader.read(index), frames[index])


@pytest.mark.slow
@pytest.mark.parametrize("name", ["a.mkv", "a.flv", "a.mp4"])
def test_audio_that_outlasts_the_video_is_not_damage(tmp_path, name):
    path = pattern(tmp_path / name, f"-f lavfi -i sine=d=3 {H264} -c:a aac", seconds=1)
    reader = VideoReader(path)
    assert (len(reader), reader.missing) == (25, 0)


def test_a_single_damaged_frame_is_reported_and_the_later_ones_are_read(tmp_path):
    path = pattern(tmp_path / "a.mov", "-c:v png", seconds=1)
    frames, parts = list(VideoReader(path)), path.read_bytes().split(b"\x89PNG")
    path.write_bytes(b"\x89PNG".join(parts[:11]) + bytes(4) + b"\x89PNG".join(parts[11:]))
    reader = VideoReader(path)
    with pytest.warns(UserWarning, match="24 of 25 frames"):
        np.testing.assert_array_equal(list(reader), frames[:10] + frames[11:])
    np.testing.assert_allclose(reader.timestamps(), np.delete(np.arange(25), 10) / 25)


def test_a_title_need_not_be_utf8(tmp_path):
    path = pattern(tmp_path / "a.avi", "-metadata title=Mause")
    path.write_bytes(path.read_bytes().replace(b"Mause", "Mäuse".encode("latin-1")))
    assert len(VideoReader(path)) == 5


@posix_only
def test_a_name_is_never_a_protocol(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    pattern(tmp_path / "a.mp4")
    for name in ("concat:a.mp4", "file:a.mp4", "100%d.mp4"):
        write_video(name, np.zeros((2, 16, 16, 3), np.uint8), 25)
        assert len(VideoReader(name)) == 2


def test_a_playlist_does_not_reach_the_network(tmp_path):
    requests = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append(self.path)
            self.send_error(404)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}/a.ts"
        playlists = {
            "a.m3u8": f"#EXTM3U\n#EXT-X-TARGETDURATION:1\n#EXTINF:1,\n{url}\n#EXT-X-ENDLIST\n",
            "a.mp4": f"ffconcat version 1.0\nfile {url}\n",
        }
        try:
            for name, text in playlists.items():
                (tmp_path / name).write_text(text)
                with pytest.raises(OSError, match="cannot be opened as a video"):
                    len(VideoReader(tmp_path / name))
        finally:
            server.shutdown()
    assert requests == []


def test_what_is_written_keeps_its_rate_and_the_shape_of_its_pixels(tmp_path):
    frames = np.zeros((3, 17, 33, 3), np.uint8)
    write_video(tmp_path / "a.mp4", frames, 30000 / 1001, pixel_aspect_ratio=4 / 3)
    capture = cv2.VideoCapture(str(tmp_path / "a.mp4"))
    assert capture.get(cv2.CAP_PROP_FPS) == pytest.approx(30000 / 1001)
    assert (capture.get(cv2.CAP_PROP_SAR_NUM), capture.get(cv2.CAP_PROP_SAR_DEN)) == (4, 3)
    assert capture.read()[1].shape == (16, 32, 3)
    with pytest.raises(OSError, match=r"into a '\.webm' file\. Use \.mp4\."):
        write_video(tmp_path / "a.webm", frames, 25)


@pytest.mark.slow
def test_pyav_is_not_loaded_before_a_video_is_opened():
    code = "import sys, components.data.media.resize, components.data.media.video_writer\n"
    code += "assert 'av' not in sys.modules"
    subprocess.run(
        [sys.executable, "-c", code], env={**os.environ, "PYTHONPATH": str(ROOT)}, check=True
    )


def test_a_fixed_quantizer_trades_quality_for_size(tmp_path):
    noise = np.random.default_rng(0).integers(0, 256, (4, 48, 64, 1), np.uint8).repeat(3, axis=3)
    errors, sizes = [], []
    for quantizer in (0, 26, 45):
        write_video(file := tmp_path / f"{quantizer}.mp4", noise, 25, quantizer=quantizer)
        errors.append(np.abs(np.array(list(VideoReader(file)), int) - noise).mean())
        sizes.append(file.stat().st_size)
    assert errors[0] < 2 < errors[1] < errors[2]
    assert sizes[0] > sizes[1] > sizes[2]


@pytest.mark.parametrize(
    ("message", "shown"), [("rotate=90", np.rot90), ("flip=horizontal", np.fliplr)]
)
def test_an_orientation_in_the_stream_lasts_beyond_its_frame(tmp_path, message, shown):
    plain, path = pattern(tmp_path / "a.mp4", seconds=5), tmp_path / "b.mp4"
    insert = f"h264_metadata=display_orientation=insert:{message}"
    ffmpeg("-i", plain, "-c", "copy", "-bsf:v", insert, path)
    expected = list(map(shown, VideoReader(plain)))
    np.testing.assert_array_equal(list(VideoReader(path)), expected)
    late = VideoReader(path).iter_part(range(113, 115))  # by a seek
    np.testing.assert_array_equal(list(late), expected[113:115])
    np.testing.assert_array_equal(VideoReader(path).read(57), expected[57])
    assert {frame.shape for frame in VideoReader(path).sample(4)} == {expected[0].shape}
