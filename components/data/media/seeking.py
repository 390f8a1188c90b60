"""Reach the frames of a video by their numbers, although seeking can land on a neighbour."""

from __future__ import annotations

import zlib
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import numpy as np

from components.data.media.images import Pixels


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
