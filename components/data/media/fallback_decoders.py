"""Decoders with the interface of ``cv2.VideoCapture``, for the files that OpenCV reads badly.

Each has the methods ``get``, ``set`` (of the frame position only), ``grab`` and ``read``, and
returns frames as (H, W, 3) uint8 BGR.
"""

from __future__ import annotations

import contextlib
import functools
import io
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import cv2
import numpy as np
from imageio_ffmpeg import get_ffmpeg_exe
from numpy.typing import NDArray
from PIL import GifImagePlugin, Image

from components.data.media.bit_depth import estimate_white_level, sample_indices, to_uint8
from components.data.media.files import openable_path, read_signature
from components.data.media.images import PILLOW_ERRORS, UNDECODABLE_MESSAGE
from components.data.media.limits import MAX_FRAME_PIXELS, check_pixel_count
from components.data.media.tiff import TIFF_SIGNATURES, DamagedTiffError, TiffStack

DEFAULT_GIF_FPS = 10.0  # at which players show a GIF without delays
# FFmpeg's tags of pixel formats with 12 to 16 bits per channel; big-endian ones are reversed.
# Source: libavcodec/raw.c
_HIGH_DEPTH_TAG = re.compile(rb"[YG][1-4].[\x0c-\x10]|(RGB|BGR)0|(RBA|BRA)@", re.DOTALL)


def open_capture(path: Path) -> Any:
    """Return the decoder that suits a file.

    Raises:
        OSError: the file is not a video, or its frames exceed the size limit.
    """
    signature = read_signature(path)
    if signature.startswith(b"GIF8"):
        return GifCapture(path)
    if signature.startswith(TIFF_SIGNATURES):
        return TiffCapture(path)
    capture = _open_with_opencv(path)
    tag = _pixel_format_tag(capture)
    if _HIGH_DEPTH_TAG.fullmatch(tag) or _HIGH_DEPTH_TAG.fullmatch(tag[::-1]):
        white_level = _video_white_level(path.absolute(), path.stat().st_mtime_ns)
        if white_level < 2**16:  # otherwise OpenCV's own conversion is right
            return HighDepthCapture(path, white_level)
    return capture


def _open_with_opencv(path: Path) -> Any:
    with openable_path(path) as name:
        capture = cv2.VideoCapture(name, cv2.CAP_FFMPEG)
    if not capture.isOpened():
        raise OSError(
            f"'{path}' cannot be opened as a video. Convert it, e.g. to H.264 .mp4, "
            "or move it away."
        )
    check_pixel_count(path, _frame_size(capture), MAX_FRAME_PIXELS)
    return capture


def _frame_size(capture: Any) -> tuple[int, int]:
    return int(capture.get(cv2.CAP_PROP_FRAME_WIDTH)), int(capture.get(cv2.CAP_PROP_FRAME_HEIGHT))


def _pixel_format_tag(capture: Any) -> bytes:
    return (int(capture.get(cv2.CAP_PROP_CODEC_PIXEL_FORMAT)) % 2**32).to_bytes(4, "little")


def _to_bgr(image: NDArray[Any]) -> NDArray[Any]:
    return cv2.cvtColor(image, cv2.COLOR_GRAY2BGR if image.ndim == 2 else cv2.COLOR_RGB2BGR)


class GifCapture:
    """An animated GIF, decoded by Pillow; OpenCV drops frames that have no delay."""

    def __init__(self, path: Path) -> None:
        self._data, self._position = path.read_bytes(), 0
        self._time_ms = self._next_time_ms = 0.0
        try:
            self._image = GifImagePlugin.GifImageFile(io.BytesIO(self._data))
        except PILLOW_ERRORS as error:
            raise OSError(UNDECODABLE_MESSAGE.format(path)) from error
        check_pixel_count(path, self._image.size, MAX_FRAME_PIXELS)

    def set(self, _: int, index: int) -> None:
        """Go to a frame."""
        self._position = index

    def get(self, property_id: int) -> float:
        """Return a property; 0 if it is unknown. Times are valid while reading from the start."""
        if property_id == cv2.CAP_PROP_POS_MSEC:
            return self._time_ms
        if property_id == cv2.CAP_PROP_FPS:
            # the delays of the graphic control extensions, in 1/100 s
            delays = re.findall(rb"!\xf9\x04.(..).\0", self._data, re.DOTALL)
            duration = sum(int.from_bytes(delay, "little") for delay in delays)
            return 100 * len(delays) / duration if duration else 0.0
        with contextlib.suppress(*PILLOW_ERRORS):
            if property_id == cv2.CAP_PROP_FRAME_COUNT:
                return float(self._image.n_frames)
        return 0.0

    def grab(self) -> bool:
        """Skip a frame."""
        self._position += 1
        return True

    def read(self) -> tuple[bool, Any]:
        """Return whether there is a next frame, and that frame."""
        try:
            self._image.seek(self._position)
            frame = self._image.convert("RGBA")
        except PILLOW_ERRORS:
            return False, None
        white = Image.new("RGBA", frame.size, "white")  # FFmpeg shows transparency as white
        self._position += 1
        self._time_ms = self._next_time_ms
        self._next_time_ms += self._image.info.get("duration", 0)
        return True, _to_bgr(np.asarray(Image.alpha_composite(white, frame).convert("RGB")))


class TiffCapture:
    """A multi-page TIFF, which has neither a frame rate nor timestamps."""

    def __init__(self, path: Path) -> None:
        self._stack, self._position = TiffStack(path), 0

    @functools.cached_property
    def _white_level(self) -> float:
        def iter_samples() -> Iterator[NDArray[Any]]:
            for index in sample_indices(len(self._stack)):
                with contextlib.suppress(DamagedTiffError):
                    yield self._stack.read(index)

        return estimate_white_level(iter_samples())

    def set(self, _: int, index: int) -> None:
        """Go to a frame."""
        self._position = index

    def get(self, property_id: int) -> float:
        """Return a property; 0 if it is unknown."""
        if property_id == cv2.CAP_PROP_FRAME_COUNT:
            return len(self._stack) + self._stack.truncated  # at least one page is lost
        return 0.0

    def grab(self) -> bool:
        """Skip a frame."""
        self._position += 1
        return self._position <= len(self._stack)

    def read(self) -> tuple[bool, Any]:
        """Return whether there is a next frame, and that frame."""
        if not self.grab():
            return False, None
        try:
            image = self._stack.read(self._position - 1)
        except DamagedTiffError:
            return False, None
        if image.dtype != np.uint8:
            image = to_uint8(image, self._white_level)
        return True, _to_bgr(image)


class HighDepthCapture:
    """A video of 12 to 16 bits per channel whose values fill only a part of that range.

    OpenCV keeps only the upper 8 bits. So it provides position and timestamps, and an FFmpeg
    process that decodes in step with it provides the pixels.
    """

    def __init__(self, path: Path, white_level: float) -> None:
        self._process: subprocess.Popen[bytes] | None = None
        self._path, self._white_level, self._pid = path, white_level, os.getpid()
        self._capture = _open_with_opencv(path)
        width, height = _frame_size(self._capture)
        tag = _pixel_format_tag(self._capture)
        is_gray = tag.startswith(b"Y1") or tag.endswith(b"1Y")
        self._shape = (height, width) if is_gray else (height, width, 3)
        self._at_start = True

    def __del__(self) -> None:
        self._stop()

    def set(self, property_id: int, index: int) -> None:
        """Go to a frame."""
        self._stop()
        self._capture.set(property_id, index)
        self._at_start = index == 0

    def get(self, property_id: int) -> float:
        """Return a property, as OpenCV reports it."""
        return float(self._capture.get(property_id))

    def grab(self) -> bool:
        """Skip a frame."""
        return self.read_raw() is not None

    def read(self) -> tuple[bool, Any]:
        """Return whether there is a next frame, and that frame."""
        image = self.read_raw()
        if image is None:
            return False, None
        return True, _to_bgr(to_uint8(image, self._white_level))

    def read_raw(self) -> NDArray[np.uint16] | None:
        """Return the next frame (H, W) or (H, W, 3) RGB with 16 bits; None at the end."""
        if not self._capture.grab():
            return None
        if self._process is None:
            self._process = self._start()
        assert self._process.stdout is not None
        num_bytes = 2 * int(np.prod(self._shape))
        data = self._process.stdout.read(num_bytes)
        return np.frombuffer(data, "<u2").reshape(self._shape) if len(data) == num_bytes else None

    def _start(self) -> subprocess.Popen[bytes]:
        """Start decoding at the frame that OpenCV has just grabbed."""
        command: list[Any] = [get_ffmpeg_exe(), "-nostdin", "-loglevel", "quiet"]
        if not self._at_start:  # slightly earlier, so that rounding cannot skip the frame
            command += ["-ss", f"{max(self.get(cv2.CAP_PROP_POS_MSEC) - 0.01, 0) / 1000:.6f}"]
        command += ["-i", self._path.absolute(), "-map", "0:v:0", "-fps_mode", "passthrough"]
        command += ["-s", f"{self._shape[1]}x{self._shape[0]}", "-f", "rawvideo", "-pix_fmt"]
        command += ["gray16le" if len(self._shape) == 2 else "rgb48le", "pipe:1"]
        return subprocess.Popen(command, stdout=subprocess.PIPE)

    def _stop(self) -> None:
        if self._process is not None and self._pid == os.getpid():  # not the parent's, after a fork
            with self._process:
                self._process.kill()
        self._process = None


@functools.lru_cache(maxsize=2**12)
def _video_white_level(path: Path, _mtime_ns: int) -> float:
    capture = HighDepthCapture(path, 2**16)

    def iter_samples() -> Iterator[NDArray[Any]]:
        for index in sample_indices(int(capture.get(cv2.CAP_PROP_FRAME_COUNT))):
            capture.set(cv2.CAP_PROP_POS_FRAMES, index)
            if (image := capture.read_raw()) is not None:
                yield image

    return estimate_white_level(iter_samples())
