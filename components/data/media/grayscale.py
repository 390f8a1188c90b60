"""Fast paths for grayscale recordings, which most laboratory cameras make."""

from __future__ import annotations

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import cv2
from imageio_ffmpeg import get_ffmpeg_exe
from numpy.typing import NDArray

from components.data.media.files import openable_path

_NEUTRAL_CHROMA = b"\x80"
_BLACK, _WHITE = 16, 235  # luma of video in the limited range. Source: ITU-R BT.601


def expand_gray(image: NDArray[Any]) -> NDArray[Any]:
    """Return an image (H, W) as (H, W, 3), and any other unchanged; inverts `squeeze_gray`."""
    return cv2.cvtColor(image, cv2.COLOR_GRAY2RGB) if image.ndim == 2 else image


def squeeze_gray(image: NDArray[Any]) -> NDArray[Any]:
    """Return an image (H, W, 3) as (H, W) if its channels are equal, and unchanged otherwise."""
    if image.ndim == 2 or image[0, 0, 0] != image[0, 0, 2]:
        return image
    first, *others = cv2.split(image)
    return image if any(cv2.norm(first, other, cv2.NORM_INF) for other in others) else first


class LumaCapture:
    """A ``cv2.VideoCapture`` that reads only the luma plane, and returns gray (H, W) uint8."""

    def __init__(self, path: Path) -> None:
        with openable_path(path) as name, _silence_opencv():
            self._capture = cv2.VideoCapture(name, cv2.CAP_FFMPEG, [cv2.CAP_PROP_CONVERT_RGB, 0])
        self.get, self.set, self.grab = self._capture.get, self._capture.set, self._capture.grab

    def read(self) -> tuple[bool, Any]:
        """Return whether there is a next frame, and that frame."""
        with _silence_opencv():
            success, luma = self._capture.read()
        if not success or luma.ndim != 2:
            return False, None
        gain = 255 / (_WHITE - _BLACK)
        return True, cv2.addWeighted(luma, gain, luma, 0, -_BLACK * gain, dst=luma)


def is_gray_444(path: Path, capture: Any) -> bool:
    """Return whether a video is H.264 4:4:4 without color, for which `LumaCapture` is faster.

    FFmpeg writes this format by default when it is given RGB frames, and converting it back takes
    longer than decoding it. Only keyframes are examined for color.

    Args:
        path: the video.
        capture: its usual decoder, at the start. `LumaCapture` must reproduce its first frame.
    """
    pixel_format, codec = (
        (int(capture.get(key)) % 2**32).to_bytes(4, "little")
        for key in (cv2.CAP_PROP_CODEC_PIXEL_FORMAT, cv2.CAP_PROP_FOURCC)
    )
    if pixel_format != b"444P" or codec.lower() not in (b"h264", b"avc1"):
        return False
    expected, actual = capture.read()[1], LumaCapture(path).read()[1]
    if expected is None or actual is None or expected.shape[:2] != actual.shape:
        return False
    # a black frame cannot show whether the range of luma is the limited one
    if not expected.any() or (expected != actual[..., None]).any():
        return False
    command: list[Any] = [get_ffmpeg_exe(), "-nostdin", "-loglevel", "quiet"]
    command += ["-skip_frame", "nokey", "-i", path.absolute(), "-map", "0:v:0"]
    command += ["-fps_mode", "passthrough", "-f", "rawvideo", "pipe:1"]
    plane_size = expected[..., 0].size
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        while planes := process.stdout.read(3 * plane_size):
            if planes[plane_size:] != _NEUTRAL_CHROMA * (2 * plane_size):
                return False
    return not process.returncode


@contextlib.contextmanager
def _silence_opencv() -> Iterator[None]:
    """Hide OpenCV's warning that it returns only the first plane."""
    logging: Any = getattr(cv2.utils, "logging", cv2)  # its place depends on the version
    level = logging.getLogLevel()
    logging.setLogLevel(0)
    try:
        yield
    finally:
        logging.setLogLevel(level)
