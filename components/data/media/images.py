"""Read image files as (H, W, 3) uint8 RGB arrays."""

import contextlib
import functools
import os
import struct
import warnings
import zlib
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, cast

import cv2
import numpy as np
from numpy.typing import NDArray
from PIL import (
    BmpImagePlugin,
    GifImagePlugin,
    Image,
    JpegImagePlugin,
    PngImagePlugin,
    PpmImagePlugin,
)

from components.data.media.bit_depth import estimate_white_level, sample_indices, to_uint8
from components.data.media.files import (
    RECOPY_HINT,
    DamagedFileError,
    check_readable,
    is_heif,
    natural_sort_key,
    read_signature,
)
from components.data.media.limits import MAX_IMAGE_PIXELS, check_pixel_count
from components.data.media.tiff import TIFF_SIGNATURES, is_tiff_stack, tiff_size

Pixels = NDArray[np.uint8]

UNDECODABLE_MESSAGE = f"'{{}}' cannot be decoded as an image. {RECOPY_HINT}"
# what Pillow raises for damaged files
PILLOW_ERRORS = (
    *(OSError, EOFError, ValueError, LookupError, ArithmeticError, SyntaxError, struct.error),
    *(zlib.error, Image.DecompressionBombError),
)
# Used directly, because `Image.open` applies Pillow's own size limit, which is a global setting.
_HEADER_PARSERS: dict[bytes, Callable[[Path], Image.Image]] = {
    b"\xff\xd8": JpegImagePlugin.JpegImageFile,
    b"\x89PNG": PngImagePlugin.PngImageFile,
    b"GIF8": GifImagePlugin.GifImageFile,
    b"BM": BmpImagePlugin.BmpImageFile,
    b"P": PpmImagePlugin.PpmImageFile,
}
_EXIF_ORIENTATION = 0x0112
_HEIF_WHITE_LEVEL = 2**16  # the plugin scales 10 and 12 bits to 16


def read_image(path: str | os.PathLike[str]) -> Pixels:
    """Read one image as (H, W, 3) RGB; its content decides the format, not its suffix.

    Of an animated WebP or PNG, this is the first frame. An image of more than 8 bits is scaled by
    its own bit depth; use `read_frame` for the frames of a recording.

    Raises:
        FileNotFoundError: the file does not exist.
        OSError: the file is empty, not an image, cut short, or exceeds the size limit.
    """
    image = _decode(path)
    return image if image.dtype == np.uint8 else to_uint8(image, estimate_white_level([image]))


def read_frame(path: str | os.PathLike[str]) -> Pixels:
    """Read one image of a folder of frames; shapes and errors are those of `read_image`.

    All images of more than 8 bits in a folder share one scale, whichever of them are read.
    """
    image = _decode(path)
    if image.dtype == np.uint8:
        return image
    folder = Path(path).absolute().parent
    level = _folder_white_level(folder, Path(path).suffix.lower(), folder.stat().st_mtime_ns)
    return to_uint8(image, level or estimate_white_level([image]))


@functools.lru_cache(maxsize=2**16)
def _folder_white_level(folder: Path, suffix: str, _mtime_ns: int) -> float | None:
    """Return the white level of a folder's images; None if no sample has more than 8 bits."""
    names = [n for n in os.listdir(folder) if n.lower().endswith(suffix) and not n.startswith(".")]
    names.sort(key=natural_sort_key)
    num_samples = 0

    def iter_samples() -> Iterator[NDArray[Any]]:
        nonlocal num_samples
        for index in sample_indices(len(names)) if names else ():
            path = folder / names[index]
            with contextlib.suppress(OSError):  # reported when that frame itself is read
                if not is_tiff_stack(path) and (image := _decode(path)).dtype != np.uint8:
                    num_samples += 1
                    yield image

    level = estimate_white_level(iter_samples())
    return level if num_samples else None


def is_intact(path: str | os.PathLike[str]) -> bool:
    """Return whether a file is a whole JPEG or PNG, sooner than `read_image` and in any thread.

    Raises:
        OSError: the file cannot be read, is empty, or exceeds the size limit.
    """
    path = check_readable(path)
    if not read_signature(path).startswith((b"\xff\xd8", b"\x89PNG\r\n\x1a\n")):
        return False
    _check_declared_size(path)
    data = path.read_bytes()
    if not _is_complete(data):
        return False
    if data.startswith(b"\x89PNG"):  # its checksums cover all pixels
        return True
    with contextlib.suppress(cv2.error):
        thumbnail = cv2.imdecode(np.frombuffer(data, np.uint8), cv2.IMREAD_REDUCED_GRAYSCALE_8)
        return thumbnail is not None
    return False


def _decode(path: str | os.PathLike[str]) -> NDArray[Any]:
    """Return an image (H, W, 3) RGB in the file's data type."""
    path = check_readable(path)
    _check_declared_size(path)
    if is_heif(path):
        return _decode_heif(path)
    data = path.read_bytes()
    if not _is_complete(data):  # OpenCV would fill the rest with grey, or with noise
        try:
            with open_with_pillow(path) as pillow_image:
                pillow_image.load()
        except PILLOW_ERRORS as error:
            raise DamagedFileError(f"'{path}' is damaged or cut short. {RECOPY_HINT}") from error
    # OpenCV cannot convert floating-point TIFFs to colour while it decodes them
    channels = cv2.IMREAD_ANYCOLOR if data.startswith(TIFF_SIGNATURES) else cv2.IMREAD_COLOR
    try:
        image = cv2.imdecode(np.frombuffer(data, np.uint8), channels | cv2.IMREAD_ANYDEPTH)
    except cv2.error as error:  # image sizes that OpenCV refuses
        raise DamagedFileError(UNDECODABLE_MESSAGE.format(path)) from error
    if image is None:
        raise DamagedFileError(UNDECODABLE_MESSAGE.format(path))
    if image.dtype not in (np.uint8, np.uint16):
        image = image.astype(np.float32)
    conversion = cv2.COLOR_GRAY2RGB if image.ndim == 2 else cv2.COLOR_BGR2RGB
    return cast(NDArray[Any], cv2.cvtColor(image, conversion))


def _decode_heif(path: Path) -> Pixels:
    parser = _import_heif_parser(path)
    try:
        with parser(path) as image:
            if image.mode.startswith("I;16"):  # deep grey, which Pillow would clip to 8 bits
                grey = to_uint8(np.asarray(image), _HEIF_WHITE_LEVEL)
                return np.repeat(grey[..., None], 3, axis=-1)
            return np.array(image.convert("RGB"))
    except (*PILLOW_ERRORS, RuntimeError) as error:
        raise DamagedFileError(UNDECODABLE_MESSAGE.format(path)) from error


def _import_heif_parser(path: Path) -> Callable[[Path], Image.Image]:
    """Return the class of Pillow's plugin; registering it would change the whole process."""
    try:
        from pillow_heif import HeifImageFile
    except ImportError as error:
        raise OSError(
            f"'{path}' is a HEIC image, which needs a plugin of Pillow. Run `pip install "
            "pillow-heif`, or convert the image to JPEG."
        ) from error
    return cast(Callable[[Path], Image.Image], HeifImageFile)


def open_with_pillow(path: Path) -> Image.Image:
    """Open an image without decoding it; this raises one of `PILLOW_ERRORS` if it cannot."""
    if is_heif(path):
        return _import_heif_parser(path)(path)
    signature = read_signature(path)
    for prefix, parser in _HEADER_PARSERS.items():
        if signature.startswith(prefix):
            return parser(path)
    with warnings.catch_warnings(action="ignore", category=Image.DecompressionBombWarning):
        return Image.open(path)


def _check_declared_size(path: Path) -> None:
    """Refuse an image whose header declares too many pixels."""
    try:
        if read_signature(path).startswith(TIFF_SIGNATURES):
            size = tiff_size(path)
        else:
            with open_with_pillow(path) as image:
                size = image.size
    except Image.DecompressionBombError as error:  # of rarer formats, such as JPEG 2000
        raise OSError(f"'{path}' has too many pixels for its format. Downscale it.") from error
    except PILLOW_ERRORS:  # left to the decoder
        return
    check_pixel_count(path, size, MAX_IMAGE_PIXELS)


def _is_complete(data: bytes) -> bool:
    """Return False for a JPEG without its end marker and for a PNG with a wrong checksum."""
    if data.startswith(b"\xff\xd8"):  # an earlier end marker may be that of its thumbnail
        return data.find(b"\xff\xd9", data.rfind(b"\xff\xda") + 2) >= 0
    if not data.startswith(b"\x89PNG\r\n\x1a\n"):
        return True
    if not any(data[16:20]) or not any(data[20:24]):  # a width or height of 0
        return False
    view, offset = memoryview(data), 8
    while offset + 12 <= len(data):
        chunk_type = data[offset + 4 : offset + 8]
        end = offset + 8 + int.from_bytes(data[offset : offset + 4], "big")
        checksum = int.from_bytes(data[end : end + 4], "big")
        is_critical = chunk_type[:1].isupper()  # decoders ignore errors in the others
        if is_critical and zlib.crc32(view[offset + 4 : end]) != checksum:
            return False
        if chunk_type == b"IEND":
            return True
        offset = end + 4
    return False


def image_size(path: str | os.PathLike[str]) -> tuple[int, int]:
    """Return (width, height) of an image as `read_image` returns it, from the header alone.

    Raises:
        FileNotFoundError: the file does not exist.
        OSError: the file is empty, not an image, or exceeds the size limit.
    """
    path = check_readable(path)
    _check_declared_size(path)
    try:
        with open_with_pillow(path) as image:
            width, height = image.size
            # Pillow would decode a whole PNG to look for EXIF data.
            if image.format == "PNG" and b"eXIf" not in path.read_bytes():
                return width, height
            transposed = image.getexif().get(_EXIF_ORIENTATION, 1) >= 5  # 5 to 8 swap the axes
            transposed &= image.format != "TIFF"  # Pillow has swapped these already
    except PILLOW_ERRORS as error:
        raise DamagedFileError(UNDECODABLE_MESSAGE.format(path)) from error
    return (height, width) if transposed else (width, height)


def exif_orientation(path: str | os.PathLike[str] | None) -> int:
    """Return the EXIF orientation of an image, from 1 (upright, or unknown) to 8."""
    if path is not None:
        with contextlib.suppress(*PILLOW_ERRORS), open_with_pillow(Path(path)) as image:
            # Pillow would decode a whole PNG to look for EXIF data that its header does not have.
            if image.format != "PNG" or "exif" in image.info:
                orientation = image.getexif().get(_EXIF_ORIENTATION)
                return int(orientation) if orientation and orientation in range(1, 9) else 1
    return 1


def to_upright(xy: NDArray[Any], stored_size: Sequence[int], orientation: int) -> NDArray[Any]:
    """Map points (..., 2) from an image as its file stores it to the upright image."""
    is_mirrored = [orientation in (2, 3, 7, 8), orientation in (3, 4, 6, 7)]  # in x, and in y
    mirrored = np.where(is_mirrored, np.subtract(stored_size, 1) - xy, xy)
    return mirrored[..., ::-1] if orientation >= 5 else mirrored


def convert_exif_points(xy: NDArray[Any], files: Sequence[str], *, to_stored: bool) -> NDArray[Any]:
    """Convert points between upright photographs and their pixels as the files store them.

    Args:
        xy: (T, ..., 2) in pixels.
        files: the image of each of the T frames. The points of one that is gone stay as they are.
        to_stored: whether the points are in the upright images, as `read_image` returns them.
    """
    converted = xy.copy()
    for points, file in zip(converted, files):
        if (orientation := exif_orientation(file)) == 1:
            continue
        size = image_size(file)
        if to_stored:  # the quarter turns undo each other, and every other orientation itself
            orientation = {6: 8, 8: 6}.get(orientation, orientation)
        elif orientation >= 5:
            size = size[::-1]
        points[:] = to_upright(points, size, orientation)
    return converted
