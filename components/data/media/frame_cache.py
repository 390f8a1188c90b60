"""Keep decoded frames in temporary files, so that a recording is decoded only once."""

import contextlib
import math
import shutil
import tempfile
from array import array
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import IO, Any

import numpy as np

from components.data.media.frame_iterators import iter_video_frames
from components.data.media.grayscale import expand_gray, squeeze_gray
from components.data.media.video import VideoReader
from registry.type_aliases import Array

# At 30 frames per second, 15 minutes of downscaled gray frames, or 4 minutes at 640 x 480 pixels.
# Color takes three times the space.
MAX_CACHE_BYTES = 2**31
MAX_FREE_SPACE_FRACTION = 0.25  # the temporary folder may be in memory


class FrameCache:
    """Frames of one size in a temporary file, uncompressed, since any loss would move some crops.

    The cache closes itself when the frames exceed `MAX_CACHE_BYTES` or a part of the free space.
    The file has no name, so that a killed process leaves nothing behind; a pickled copy is closed.

    Args:
        expected_length: number of frames, if known; the cache then closes at the first frame if
            they will not fit.
    """

    _is_complete = False  # whether `read_through` has reached the last frame

    def __init__(self, expected_length: int = 0) -> None:
        self._expected_length = expected_length
        self._offsets = array("q", [0])
        self._size: tuple[int, ...] = ()
        self._file: IO[bytes] | None = None
        with contextlib.suppress(OSError):
            free = shutil.disk_usage(tempfile.gettempdir()).free
            self._max_bytes = min(MAX_CACHE_BYTES, MAX_FREE_SPACE_FRACTION * free)
            self._file = tempfile.TemporaryFile()  # noqa: SIM115

    def __getstate__(self) -> dict[str, Any]:
        return {"_file": None, "_offsets": array("q", [0])}

    def __len__(self) -> int:
        """Return the number of frames that can be read; 0 once the cache is closed."""
        return 0 if self._file is None else len(self._offsets) - 1

    def append(self, frame: Array) -> Array:
        """Store a frame (H, W, 3) or (H, W) uint8; return it, as (H, W) if it was stored gray."""
        if self._file is None:
            return frame
        frame = np.ascontiguousarray(squeeze_gray(frame))
        self._size = self._size or frame.shape[:2]
        remaining = max(self._expected_length - len(self), 1)
        fits = self._offsets[-1] + remaining * frame.nbytes <= self._max_bytes
        if fits and frame.shape[:2] == self._size:
            with contextlib.suppress(OSError):  # the disk is full
                self._file.seek(self._offsets[-1])
                self._file.write(frame.data)
                self._file.flush()
                self._offsets.append(self._offsets[-1] + frame.nbytes)
                return frame
        self.close()
        return frame

    def read(self, t: int) -> Array:
        """Return frame `t`, as (H, W) if it is gray and otherwise as (H, W, 3)."""
        file: Any = self._file
        is_gray = self._offsets[t + 1] - self._offsets[t] == math.prod(self._size)
        frame = np.empty(self._size if is_gray else (*self._size, 3), np.uint8)
        file.seek(self._offsets[t])
        file.readinto(frame.data)
        return frame

    def read_through(self, frames: Iterable[Array]) -> Iterator[Array]:
        """Yield and store the frames of a lazy iterable; once all are stored, it is not read.

        Gray frames may come as (H, W). A pass may stop early, and the next one completes the cache.
        """
        if self._is_complete and len(self):
            yield from map(self.read, range(len(self)))
            return
        for t, frame in enumerate(frames):
            yield self.read(t) if t < len(self) else self.append(frame)
        self._is_complete = True

    def close(self) -> None:
        """Delete the temporary file."""
        if self._file is not None:
            with contextlib.suppress(OSError):  # the disk is full
                self._file.close()
        self._file = None


@dataclass(frozen=True)
class CachedVideoFrames:
    """A `RawClip.images` that reads from a cache while it is open, and otherwise from the video.

    Args:
        cache: all frames of the video.
        reader: the video.
        numbers: of the frames to yield, ascending.
    """

    cache: FrameCache
    reader: VideoReader
    numbers: Sequence[int]

    def __call__(self) -> Iterator[Any]:
        """Yield each frame (H, W, 3) uint8 RGB, or the error that reading it raised."""
        for frame in self.iter_gray_or_rgb():
            yield frame if isinstance(frame, Exception) else expand_gray(frame)

    def iter_gray_or_rgb(self) -> Iterator[Any]:
        """Yield the same, except that gray frames may be (H, W)."""
        for index, t in enumerate(self.numbers):
            if t >= len(self.cache):
                yield from iter_video_frames(self.reader, self.numbers[index:])
                return
            yield self.cache.read(t)
