"""Multi-page TIFF files, read page by page."""

import contextlib
import functools
import logging
import math
import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np
import tifffile
from numpy.typing import NDArray
from PIL import Image

from components.data.media.bit_depth import estimate_white_level, sample_indices, to_uint8
from components.data.media.grayscale import expand_gray
from components.data.media.limits import MAX_FRAME_PIXELS, check_pixel_count
from components.data.media.resize import fit_image

TIFF_SUFFIXES = (".tif", ".tiff", ".btf")
TIFF_SIGNATURES = (b"II*\0", b"MM\0*", b"II+\0", b"MM\0+")  # classic and BigTIFF
_PROBED_PAGES = 4  # thumbnails, if a file has any, begin among its first pages


class DamagedTiffError(OSError):
    """A TIFF file, or one of its pages, cannot be decoded."""


@contextlib.contextmanager
def _translate_errors(path: Path) -> Iterator[None]:
    """Turn the many errors and log messages of a damaged file into one `DamagedTiffError`."""

    def reject(_: logging.LogRecord) -> bool:
        return False

    logger = logging.getLogger("tifffile")
    logger.addFilter(reject)
    try:
        yield
    except MemoryError:
        raise
    except Exception as error:
        raise DamagedTiffError(
            f"'{path}' cannot be decoded as a TIFF file ({error}). Copy or download it again, or "
            "move it away."
        ) from error
    finally:
        logger.removeFilter(reject)


def _open(path: Path) -> Any:
    # vendors' flags would make tifffile load all pages, or guess their positions
    return tifffile.TiffFile(path, is_scanimage=False, is_lsm=False, is_ndpi=False)


def _count_contiguous_frames(tiff: Any) -> int:
    """Return how many frames follow a single header, as in ImageJ's stacks of over 4 GB."""
    page = tiff.pages.first
    if page.is_final and tiff.is_imagej:
        return int(tiff.imagej_metadata.get("images", 1))
    if page.is_final and tiff.is_shaped and tiff.series[0].is_truncated:
        return int(tiff.series[0].size // page.size)
    return 1


def is_tiff_stack(path: Path) -> bool:
    """Return whether a file is a TIFF with several frames; thumbnails do not count."""
    if not path.is_file():
        return False
    with contextlib.suppress(DamagedTiffError), _translate_errors(path), _open(path) as tiff:
        with contextlib.suppress(IndexError):
            if any(not tiff.pages[i].is_reduced for i in range(1, _PROBED_PAGES)):
                return True
        return _count_contiguous_frames(tiff) > 1
    return False


def tiff_size(path: Path) -> tuple[int, int]:
    """Return (width, height) of the first page, from the header alone."""
    with _translate_errors(path), _open(path) as tiff:
        return int(tiff.pages.first.imagewidth), int(tiff.pages.first.imagelength)


class TiffDecoder:
    """Presents a TIFF stack to `VideoReader` as `VideoDecoder` presents a video.

    It has no times; for seeking, each page counts as one millisecond. Only the requested page is
    held in memory.

    Raises:
        OSError: the file is damaged, too large, or has several channels or slices per time point.
    """

    fps, has_times, has_failed = 1000.0, False, False

    def __init__(self, path: Path) -> None:
        self.path = path
        self._pillow_image: Image.Image | None = None
        self.size = tiff_size(path)
        check_pixel_count(path, self.size, MAX_FRAME_PIXELS)
        with _translate_errors(path):
            self._tiff = _open(path)
            pages = self._tiff.pages
            self._contiguous = len(pages) == 1 and _count_contiguous_frames(self._tiff) > 1
            self._pages = self._index_pages()
            self.stated_length = len(self._pages) + self._has_dangling_page()  # a lower bound
            metadata = self._tiff.imagej_metadata or {}
        axes = [axis for axis in ("channels", "slices", "frames") if metadata.get(axis, 1) > 1]
        if len(axes) > 1:
            raise OSError(
                f"'{path}' is a hyperstack of {' and '.join(axes)}. Save one channel and slice as "
                "a stack of its own."
            )

    def __del__(self) -> None:
        for file in (getattr(self, "_tiff", None), self._pillow_image):
            if file is not None:
                file.close()

    def decode(self, start_ms: float = 0.0) -> Iterator[tuple[float, NDArray[Any]]]:
        """Yield the number and the pixels of each page, up to the first that is damaged."""
        with contextlib.suppress(DamagedTiffError):
            for index in range(math.ceil(start_ms), len(self._pages)):
                yield index, self._read(index)

    def skip(self, count: int) -> tuple[list[float], Iterator[tuple[float, NDArray[Any]]]]:
        """Return the numbers of the first `count` pages, and what `decode` yields after them."""
        return self.list_times(count), self.decode(count)

    def list_times(self, count: int) -> list[float]:
        """Return the numbers of the first pages, which `decode` gives in place of times."""
        return list(map(float, range(min(count, len(self._pages)))))

    def decode_numbers(self, numbers: Iterable[int]) -> Iterator[NDArray[Any]]:
        """Yield the pages with these numbers, except damaged ones."""
        return (page for number in numbers for _, page in islice(self.decode(number), 1))

    def sample(self, choose: Callable[[int], Sequence[int]]) -> Iterator[NDArray[Any]]:
        """Yield the pages whose numbers `choose` returns for the stack's length."""
        return self.decode_numbers(choose(len(self._pages)))

    def estimate_length(self) -> int:
        """Return the number of pages."""
        return len(self._pages)

    def measure_fps(self) -> float:
        """Return `fps`."""
        return self.fps

    def to_rgb(self, page: NDArray[Any], side: int | None = None) -> NDArray[np.uint8]:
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

    def _index_pages(self) -> Sequence[int]:
        pages = self._tiff.pages
        if self._contiguous:
            return range(_count_contiguous_frames(self._tiff))
        indices = range(len(pages))
        with contextlib.suppress(tifffile.TiffFileError, struct.error):  # `_read` reports these
            if any(pages[i].is_reduced for i in (*indices[:_PROBED_PAGES], indices[-1])):
                return [i for i in indices if not pages[i].is_reduced]
        return indices

    def _has_dangling_page(self) -> bool:
        """Return whether the last page points to a further one, which is not in the file."""
        file = self._tiff.filehandle
        file.seek(self._tiff.pages.next_page_offset)
        return any(file.read(self._tiff.tiff.offsetsize))

    def _read(self, index: int) -> NDArray[Any]:
        """Return a frame (H, W) or (H, W, 3) RGB, in the file's data type.

        Raises:
            DamagedTiffError: the page cannot be decoded.
            OSError: its size differs from that of the first page.
        """
        with _translate_errors(self.path):
            page = self._tiff.pages[0 if self._contiguous else self._pages[index]]
        if (page.imagewidth, page.imagelength) != self.size:
            raise OSError(
                f"the pages of '{self.path}' have different sizes, so they are not frames of one "
                "recording. Save them as separate images."
            )
        with _translate_errors(self.path):
            if self._contiguous:
                offset = page.dataoffsets[0] + index * page.nbytes
                dtype = self._tiff.byteorder + page.dtype.char
                self._tiff.filehandle.seek(offset)
                pixels = self._tiff.filehandle.read_array(dtype, page.size).reshape(page.shape)
                return _to_gray_or_rgb(pixels, page)
            try:
                pixels = page.asarray(maxworkers=1)
            except ValueError, ImportError, NotImplementedError:
                # LZW, JPEG and packed 12 bits, for which tifffile needs the package imagecodecs
                return self._read_with_pillow(self._pages[index])
            return _to_gray_or_rgb(pixels, page)

    def _read_with_pillow(self, page_index: int) -> NDArray[Any]:
        if self._pillow_image is None:
            self._pillow_image = Image.open(self.path, formats=["TIFF"])
        image = self._pillow_image
        image.seek(page_index)
        pixels = np.asarray(image if image.mode[0] in "IF" else image.convert("RGB"))
        return pixels.astype(pixels.dtype.newbyteorder("="))


def _to_gray_or_rgb(pixels: NDArray[Any], page: Any) -> NDArray[Any]:
    """Apply a page's channel layout and photometric interpretation."""
    if "S" in page.axes:
        pixels = np.moveaxis(pixels, page.axes.index("S"), -1)
        pixels = pixels[..., :3] if pixels.shape[-1] >= 3 else pixels[..., 0]
    if page.photometric == tifffile.PHOTOMETRIC.PALETTE:
        colormap = page.colormap.T
        colormap = colormap >> 8 if colormap.max() > 255 else colormap
        return colormap.astype(np.uint8)[pixels.astype(np.intp)]
    if page.photometric == tifffile.PHOTOMETRIC.MINISWHITE and pixels.dtype.kind in "ub":
        pixels = ~pixels
    return pixels.astype(np.uint8) * np.uint8(255) if pixels.dtype == bool else pixels
