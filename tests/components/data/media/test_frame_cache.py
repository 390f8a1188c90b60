"""Crops of cached frames are those of the video, which is then decoded only once."""

import pickle
import shutil
import subprocess
import sys
from types import SimpleNamespace

import cv2
import numpy as np
import pytest
from imageio_ffmpeg import get_ffmpeg_exe

from components.data.media import frame_cache
from components.data.media.video import VideoReader
from components.data.store.reader import FrameStore
from components.data.store.writer import prepare
from tests.support.tiny.recordings import HEIGHT, WIDTH, animal, find_by_motion, floor
from zoo.tracking.parts.readers.video import Video

LENGTH = 40


def film(first_in_color):
    scene = floor()
    frames = np.stack([animal(scene, 40 + 3 * t, 80, 8) for t in range(LENGTH)])
    frames[:first_in_color] = frames[:first_in_color, ..., 1:2]
    return frames


@pytest.fixture(scope="module", params=[LENGTH, LENGTH // 2], ids=["gray", "color later"])
def video(request, tmp_path_factory):
    path = tmp_path_factory.mktemp("video") / "clip.mp4"
    command = [get_ffmpeg_exe(), "-v", "error", "-f", "rawvideo", "-pix_fmt", "rgb24"]
    command += ["-s", f"{WIDTH}x{HEIGHT}", "-i", "-", "-g", "10", "-pix_fmt", "yuv444p", path]
    subprocess.run(command, input=film(request.param).tobytes(), check=True)
    return path


def stored(video, out):
    prepare(Video(raw=str(video)), out, origin={}, image_size=32)
    store = FrameStore(out, 32)
    return store.windows(0).tolist(), [store.image(0, t).tolist() for t in range(LENGTH)]


@pytest.mark.slow
def test_a_video_is_decoded_once_and_gives_the_crops_of_two_passes(video, tmp_path, monkeypatch):
    with monkeypatch.context() as patch:
        patch.delattr(VideoReader, "pick")
        once = stored(video, tmp_path / "once")
    monkeypatch.setattr(frame_cache, "MAX_CACHE_BYTES", 0)
    assert once == stored(video, tmp_path / "twice")


@pytest.mark.slow
def test_a_clip_can_be_read_now_later_and_in_another_process(video):
    capture = cv2.VideoCapture(str(video))
    expected = [capture.read()[1][..., ::-1] for _ in range(LENGTH)]
    clips = Video(raw=str(video)).clips()
    clip = next(clips)
    np.testing.assert_array_equal(list(clip.images()), expected)
    np.testing.assert_array_equal(list(pickle.loads(pickle.dumps(clip)).images()), expected)
    frames = clip.images()
    first = next(frames)
    assert not list(clips)  # which closes the cache
    np.testing.assert_array_equal([first, *frames], expected)


@pytest.mark.slow
def test_gray_frames_give_the_crops_of_their_three_channels(monkeypatch):
    frames = film(LENGTH)
    frames[30:] //= 2  # the light changes
    gray = find_by_motion(lambda: iter(frames[..., 0]), 25.0)
    for module in (
        "zoo.tracking.parts.detectors.motion",
        "components.data.motion.foreground",
        "components.data.media.frame_cache",
    ):
        monkeypatch.setattr(f"{module}.squeeze_gray", lambda image: image)
    color = find_by_motion(lambda: iter(frames), 25.0)
    np.testing.assert_array_equal(gray.tracks[0].crops, color.tracks[0].crops)
    np.testing.assert_array_equal(gray.scene, color.scene)
    assert gray.notes == color.notes


@pytest.mark.parametrize(("expected_length", "capacity"), [(0, 2), (2, 2), (3, 0)])
def test_the_cache_leaves_most_of_the_disk_free(expected_length, capacity, monkeypatch):
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=1000))
    cache, lengths = frame_cache.FrameCache(expected_length), []
    for _ in range(3):
        cache.append(np.zeros((10, 10, 3), np.uint8))
        lengths.append(len(cache))
    assert (max(lengths), lengths[-1]) == (capacity, 0)


@pytest.mark.slow
@pytest.mark.parametrize("video", [LENGTH], indirect=True)
def test_preparing_a_video_loads_no_torch(video, tmp_path):
    code = "import sys; from zoo.cli.app import main; sys.exit(main() or 'torch' in sys.modules)"
    command = [sys.executable, "-c", code, "prepare", "video", video, "--out", tmp_path / "set"]
    assert not subprocess.run(command, check=False).returncode
