"""The fast paths for grayscale recordings give the pixels of the general ones."""

import subprocess

import cv2
import numpy as np
import pytest
from imageio_ffmpeg import get_ffmpeg_exe

from components.data.media.resize import fit_image
from components.data.media.video import VideoReader


def gray_frames(count):
    ramp = np.arange(48 * 64).reshape(48, 64, 1).repeat(3, axis=2) // 12
    return np.stack([np.roll(ramp, 3 * t, axis=1) + t for t in range(count)]).astype(np.uint8)


def encode(path, frames, *options):
    command = [get_ffmpeg_exe(), "-v", "error", "-f", "rawvideo", "-pix_fmt", "rgb24"]
    command += ["-s", "64x48", "-i", "-", "-c:v", "libx264", "-g", "10", *options, str(path)]
    subprocess.run(command, input=frames.tobytes(), check=True)
    return path


@pytest.mark.slow
def test_the_luma_plane_gives_the_same_frames_and_times(tmp_path, capfd):
    path = encode(tmp_path / "gray.mp4", gray_frames(130), "-pix_fmt", "yuv444p")
    plain, fast = VideoReader(path), VideoReader(path)
    fast.skip_color_if_gray()
    assert next(fast.iter_gray_or_rgb()).shape == (48, 64)
    expected = np.stack(list(plain))
    np.testing.assert_array_equal(list(fast), expected)
    np.testing.assert_array_equal(list(fast.pick([2, 125])), expected[[2, 125]])
    np.testing.assert_array_equal(fast.timestamps(), plain.timestamps())
    assert not capfd.readouterr().err


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["color later", "full range", "4:2:0"])
def test_other_videos_are_converted_as_usual(kind, tmp_path):
    frames = gray_frames(30)
    if kind == "color later":
        frames[15:, :16, :16] = 255, 0, 0
    pixel_format = {"full range": "yuvj444p", "4:2:0": "yuv420p"}.get(kind, "yuv444p")
    path = encode(tmp_path / "clip.mp4", frames, "-pix_fmt", pixel_format)
    reader = VideoReader(path)
    reader.skip_color_if_gray()
    np.testing.assert_array_equal(list(reader), list(VideoReader(path)))


@pytest.mark.parametrize("has_color", [False, True])
def test_a_gray_image_is_resized_like_any_other(has_color):
    image = gray_frames(1)[0]
    if has_color:
        image[30, 30, 1] = 0
    expected = cv2.resize(image, (20, 20), interpolation=cv2.INTER_AREA)
    np.testing.assert_array_equal(fit_image(image, 20)[0], expected)
