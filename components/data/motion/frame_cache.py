"""Keep downscaled frames in a temporary file, so that a recording is decoded only once."""

from __future__ import annotations

import contextlib
import tempfile
from collections.abc import Callable, Iterable, Iterator
from typing import IO, Any

import cv2
import numpy as np
from numpy.typing import NDArray

from components.data.media.grayscale import squeeze_gray
from components.data.motion.foreground import downscale

MAX_CACHE_BYTES = 2**31  # at 30 frames per second, 5 minutes in colour or 15 in gray


class DownscaledFrames:
    """The downscaled frames (h, w, 3) uint8 of a recording, for one pass after another.

    The first pass stores them without loss, since compression would move some crops by a pixel.
    If they exceed `MAX_CACHE_BYTES` or the free space, every pass reads the recording instead.

    Args:
        read: returns a new iterator over the frames (H, W, 3) uint8.

    Attributes:
        scale: original pixels per downscaled pixel; known after the first frame.
    """

    def __init__(self, read: Callable[[], Iterable[NDArray[Any]]]) -> None:
        self.scale = 1.0
        self._read = read
        self._file: IO[bytes] | None = None
        self._is_complete = False
        with contextlib.suppress(OSError):
            self._file = tempfile.TemporaryFile()  # noqa: SIM115

    def __iter__(self) -> Iterator[NDArray[Any]]:
        if self._file is not None and self._is_complete:
            self._file.seek(0)
            while size := int.from_bytes(self._file.read(4), "little"):
                data = np.frombuffer(self._file.read(size), np.uint8)
                image: Any = cv2.imdecode(data, cv2.IMREAD_COLOR)
                yield image
            return
        for frame in self._read():
            small = downscale(frame)
            self.scale = frame.shape[1] / small.shape[1]
            self._store(small)
            yield small
        self._is_complete = True

    def close(self) -> None:
        """Delete the temporary file."""
        if self._file is not None:
            with contextlib.suppress(OSError):  # the disk is full
                self._file.close()
        self._file = None

    def _store(self, frame: NDArray[Any]) -> None:
        if self._file is None:
            return
        data = cv2.imencode(".bmp", squeeze_gray(frame))[1].tobytes()
        with contextlib.suppress(OSError):
            self._file.write(len(data).to_bytes(4, "little") + data)
            self._file.flush()
            if self._file.tell() <= MAX_CACHE_BYTES:
                return
        self.close()
