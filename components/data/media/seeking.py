"""The times of a video's frames, and how to reach a frame although a seek can miss it."""

import zlib
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray

from components.data.media.images import Pixels

# Matroska and ASF round times to milliseconds, which above this rate is a tenth of a frame period
MAX_MILLISECOND_FPS = 100.0


def checksum(frame: Pixels) -> int:
    """Return the CRC-32 of every eighth row, which is enough to tell frames apart."""
    return zlib.crc32(np.ascontiguousarray(frame[::8]).data)


class FrameCursor:
    """A position in a video. It seeks by the times of the frames, and checks where it landed.

    Args:
        decode: yields the time and the frame from a time in milliseconds on.
        convert: makes an image of such a frame.
        times_ms: the time of each frame that may be read; if it is empty, nothing is sought.
        checksums: the `checksum` of each frame's image; empty before a full pass.
        max_skip: over at most so many frames, decoding is preferred to seeking.
    """

    def __init__(
        self,
        decode: Callable[[float], Iterator[tuple[float, Any]]],
        convert: Callable[[Any], Pixels],
        times_ms: Sequence[float],
        checksums: Sequence[int],
        max_skip: int,
    ) -> None:
        self._decode, self._convert, self._max_skip = decode, convert, max_skip
        self._times_ms, self._checksums = np.asarray(times_ms), checksums
        self.is_seekable = len(times_ms) > 0
        self._frames, self._position = decode(0), 0

    def read(self, index: int) -> Pixels | None:
        """Return an image; None if the video ends before it."""
        if self.is_seekable and index >= len(self._times_ms):
            return None
        if self.is_seekable and not 0 <= index - self._position <= self._max_skip:
            # The latest time so far is the frame's own, unless that is unknown or the clock reset.
            self._seek(int(self._times_ms[: index + 1].argmax()))
        elif index < self._position:
            self._seek(0)
        for time_ms, frame in self._frames:
            self._position += 1
            if self._position > index:
                image = self._convert(frame)
                if not self.is_seekable or self._is_expected(index, time_ms, image):
                    return image
                break
        if not self.is_seekable:
            return None
        self.is_seekable = False
        self._seek(0)
        return self.read(index)

    def _seek(self, index: int) -> None:
        self._frames = self._decode(float(self._times_ms[index]) if index else 0)
        self._position = index

    def _is_expected(self, index: int, time_ms: float, image: Pixels) -> bool:
        # Times tell identical frames apart, as in a still scene or a looped clip.
        is_same = not self._checksums or checksum(image) == self._checksums[index]
        return is_same and time_ms == self._times_ms[index]


def index_to_ms(index: int, fps: float) -> float:
    """Return a time half a period before a frame at a constant rate, from which to decode it."""
    return max(index - 0.5, 0) * 1000 / fps if fps else 0.0


def clean_timestamps(times_ms: Sequence[float], fps: float | None) -> NDArray[np.float64] | None:
    """Return non-decreasing seconds (T,) from the first frame; None if no frame has a time.

    Args:
        times_ms: presentation time of each frame; 0 where the decoder does not know it, as for the
            last frames of an AVI with B-frames.
        fps: the frame rate in the header, if there is one.
    """
    times = np.array(times_ms, np.float64)
    indices = np.arange(len(times))
    if fps is not None and fps > MAX_MILLISECOND_FPS:
        nominal = indices * 1000 / fps
        is_rounded = np.abs(times - times.round()).max() < 1e-6
        if is_rounded and np.abs(times - times[0] - nominal).max() < 0.501:
            return nominal / 1000
    known = np.flatnonzero((times != 0) | (indices == 0))
    if len(known) == 1:
        return np.zeros(1) if len(times) == 1 and fps is not None else None
    steps = np.diff(times[known]) / np.diff(known)
    period = float(np.median(steps[steps > 0])) if (steps > 0).any() else 0.0
    times = np.interp(indices, known, times[known]) + period * np.maximum(indices - known[-1], 0)
    # where recordings were concatenated the clock jumps back; players continue one period later
    steps = np.diff(times, prepend=times[0])
    times += np.cumsum(np.where(steps < 0, period - steps, 0))
    return np.round((times - times[0]) / 1000, 9)
