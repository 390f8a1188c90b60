"""Present a TIFF stack to `VideoReader` as `VideoDecoder` presents a video."""

from __future__ import annotations

import contextlib
import functools
import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Any

from numpy.typing import NDArray

from components.data.media.bit_depth import estimate_white_level, sample_indices, to_uint8
from components.data.media.grayscale import expand_gray
from components.data.media.images import Pixels
from components.data.media.resize import fit_image
from components.data.media.tiff import DamagedTiffError, TiffStack


class TiffDecoder:
    """A multi-page TIFF. It has no times; for seeking, each page counts as one millisecond."""

    fps, has_times, has_failed = 1000.0, False, False

    def __init__(self, path: Path) -> None:
        self._stack = TiffStack(path)
        self.stated_length = len(self._stack) + self._stack.truncated  # at least one page is lost

    def decode(self, start_ms: float = 0.0) -> Iterator[tuple[float, NDArray[Any]]]:
        """Yield the number and the pixels of each page, up to the first that is damaged."""
        with contextlib.suppress(DamagedTiffError):
            for index in range(math.ceil(start_ms), len(self._stack)):
                yield index, self._stack.read(index)

    def skip(self, count: int) -> tuple[list[float], Iterator[tuple[float, NDArray[Any]]]]:
        """Return the numbers of the first `count` pages, and what `decode` yields after them."""
        return self.list_times(count), self.decode(count)

    def list_times(self, count: int) -> list[float]:
        """Return the numbers of the first pages, which `decode` gives in place of times."""
        return list(map(float, range(min(count, len(self._stack)))))

    def decode_numbers(self, numbers: Iterable[int]) -> Iterator[NDArray[Any]]:
        """Yield the pages with these numbers, except damaged ones."""
        return (page for number in numbers for _, page in islice(self.decode(number), 1))

    def sample(self, choose: Callable[[int], Sequence[int]]) -> Iterator[NDArray[Any]]:
        """Yield the pages whose numbers `choose` returns for the stack's length."""
        return self.decode_numbers(choose(len(self._stack)))

    def estimate_length(self) -> int:
        """Return the number of pages."""
        return len(self._stack)

    def measure_fps(self) -> float:
        """Return `fps`."""
        return self.fps

    def to_rgb(self, page: NDArray[Any], side: int | None = None) -> Pixels:
        """Return a page as (H, W, 3) uint8 RGB, or stretched to (side, side, 3)."""
        image = expand_gray(page if page.dtype == "uint8" else to_uint8(page, self._white_level))
        return image if side is None else fit_image(image, side)[0]

    def is_gray_444(self) -> bool:
        """Return False; that is a format of videos."""
        return False

    def pixel_aspect_ratio(self) -> float:
        """Return 1; the pixels are taken to be square."""
        return 1.0

    def has_missing_frames(self, times_ms: Sequence[float]) -> bool:
        """Return whether pages were lost, given the times of a full pass."""
        return len(times_ms) < self.stated_length

    @functools.cached_property
    def _white_level(self) -> float:
        return estimate_white_level(self.sample(sample_indices))
