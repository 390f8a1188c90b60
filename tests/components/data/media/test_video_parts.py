"""A part of a video has the frames and times that a pass over all of it gives them."""

import subprocess
from array import array

import av
import numpy as np
import pytest
import tifffile
from imageio_ffmpeg import get_ffmpeg_exe

from components.data.media.decoder import VideoDecoder
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video

LENGTH = 240
UNEVEN = "-vf setpts=N+3*trunc(N/7) -fps_mode vfr"
ENCODINGS = {  # and whether the first frames can be skipped
    "b_frames.mp4": ("-c:v libx264 -g 25 -bf 3 -pix_fmt yuv420p", True),
    "open_groups.mp4": ("-c:v libx264 -g 25 -bf 3 -x264-params open-gop=1 -pix_fmt yuv420p", True),
    "uneven.mkv": (f"{UNEVEN} -c:v libx264 -g 25 -pix_fmt yuv420p", True),
    "mjpeg.avi": ("-c:v mjpeg", True),
    "b_frames.avi": ("-c:v libx264 -g 25 -bf 3 -pix_fmt yuv420p", False),
    "stream.ts": ("-c:v libx264 -g 25 -pix_fmt yuv420p", False),
    "raw.h264": ("-c:v libx264 -g 25 -pix_fmt yuv420p", False),
}


def frames():
    x = np.arange(32) + np.arange(LENGTH)[:, None]
    return np.broadcast_to((8 * x % 251)[:, None, :, None], (LENGTH, 32, 32, 3)).astype(np.uint8)


@pytest.mark.slow
@pytest.mark.parametrize("name", ENCODINGS)
def test_a_part_is_exact_and_spares_the_other_frames(name, tmp_path, monkeypatch):
    (options, can_seek), path = ENCODINGS[name], tmp_path / name
    words = f"-v error -f rawvideo -pix_fmt rgb24 -s 32x32 -r 25 -i - {options}".split()
    subprocess.run([get_ffmpeg_exe(), *words, path], input=frames().tobytes(), check=True)
    whole = VideoReader(path)
    expected, times = np.stack(list(whole)), whole.timestamps()
    counts, decode, convert = {}, VideoDecoder._decode_packets, VideoDecoder.to_rgb

    def count(key, value):
        counts[key] += 1
        return value

    monkeypatch.setattr(
        VideoDecoder, "_decode_packets", lambda *a: (count("decoded", f) for f in decode(*a))
    )
    monkeypatch.setattr(VideoDecoder, "to_rgb", lambda *a: count("converted", convert(*a)))
    for part in (range(174, 190, 5), range(175, 176), range(230, 9999, 4), range(3, 20, 8)):
        counts.update(decoded=0, converted=0)
        reader, times_ms = VideoReader(path), array("d")
        found = np.stack(list(reader.iter_part(part, times_ms)))
        np.testing.assert_array_equal(found, expected[part.start : part.stop : part.step])
        assert (counts["converted"], reader.missing) == (len(found), 0)
        assert (counts["decoded"] < 80) == (can_seek or part.start < 100)
        if times is not None:
            np.testing.assert_allclose(reader.timestamps(times_ms), times[: len(times_ms)])
    assert not list(VideoReader(path).iter_part(range(LENGTH, 9999)))
    counts.update(decoded=0)
    np.testing.assert_array_equal(
        list(VideoReader(path).pick([3, 174, 176])), expected[[3, 174, 176]]
    )
    assert (counts["decoded"] < 100) == can_seek


@pytest.mark.filterwarnings("ignore:.*damaged or cut short")
def test_frames_after_a_lost_one_keep_the_numbers_of_a_full_pass(tmp_path):
    path = tmp_path / "clip.mp4"
    write_video(path, frames(), 25)
    with av.open(path) as container:
        lost = list(container.demux(video=0))[50]
        start, size = lost.pos, lost.size
    content = path.read_bytes()
    path.write_bytes(content[:start] + bytes(size) + content[start + size :])
    whole = list(VideoReader(path))
    assert len(whole) < LENGTH
    np.testing.assert_array_equal(list(VideoReader(path).pick([200])), whole[200:201])
    np.testing.assert_array_equal(
        list(VideoReader(path).iter_part(range(200, 201))), whole[200:201]
    )


def test_a_part_of_a_tiff_stack(tmp_path):
    tifffile.imwrite(tmp_path / "stack.tif", frames())
    found = list(VideoReader(tmp_path / "stack.tif").iter_part(range(200, 999, 15)))
    np.testing.assert_array_equal(found, frames()[200::15])
    picked = VideoReader(tmp_path / "stack.tif").pick([1, 200])
    np.testing.assert_array_equal(list(picked), frames()[[1, 200]])
