"""Images that a program gives: arrays, tensors, PIL images, or lists of them."""

import io
import os
from collections.abc import Iterable, Iterator, Mapping
from functools import cached_property
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray
from PIL import Image, ImageOps

from components.data.media.bit_depth import estimate_white_level, sample_indices, to_uint8
from components.data.media.files import check_exists, is_single_image
from components.data.media.float_range import check_float_range
from components.data.media.images import PILLOW_ERRORS, Pixels, read_frame
from components.data.media.limits import MAX_IMAGE_PIXELS, check_pixel_count
from components.data.media.transparency import Colour, blend, read_on, to_rgba
from registry.type_aliases import Array

CHANNELS = (1, 3, 4)  # gray, RGB and RGBA
ACCEPTED = "a path, a NumPy array, a tensor, a PIL image, a file's bytes, or a list of images"


class ImageStack:
    """Images in a given order. Each is converted when it is read, so a memory map stays on disk.

    Args:
        source: as for :func:`zoo.predict`, except for a single path.

    Attributes:
        files: the path of each image, if all were given so; otherwise none.

    Raises:
        TypeError: it holds something that is no image.
        ValueError: it is empty, an array has no shape of images, or a path is a whole recording.
        FileNotFoundError: a path does not exist.
    """

    def __init__(self, source: Any) -> None:
        self._items = list_given_images(source)
        if not len(self._items):
            raise ValueError("there are no images. Give at least one.")
        are_files = isinstance(self._items, list) and all(map(is_path, self._items))
        self.files = list(map(Path, self._items)) if are_files else []

    def __len__(self) -> int:
        return len(self._items)

    def read(self, t: int, background: Colour | None = None) -> Pixels:
        """Return an image as (H, W, 3) RGB, with a colour behind its transparent pixels.

        Raises:
            ValueError: its shape or its values are not those of an image.
            OSError: its file cannot be read.
        """
        if is_path(item := self._items[t]):
            return read_on(item, background, read_frame)
        if background and isinstance(item, Image.Image) and (rgba := to_rgba(item)) is not None:
            return blend(rgba, background)
        image, alpha = np.split(_to_array(item, t), [3], axis=-1)
        if image.dtype.kind == "f":
            image = _scale_floats(image, t)
        elif image.dtype != np.uint8:
            image = to_uint8(image, self._white_level)
        if background and alpha.size:
            return blend(np.dstack((image, _scale_alpha(alpha))), background)
        # a copy, since a view may be read-only or have strides that OpenCV refuses
        return np.array(np.broadcast_to(image, (*image.shape[:2], 3)), order="C")

    @cached_property
    def _white_level(self) -> float:
        """One scale for all images of more than 8 bits, as for the files of a folder."""
        items = ((t, self._items[t]) for t in sample_indices(len(self._items)))
        arrays = (_to_array(item, t)[..., :3] for t, item in items if not is_path(item))
        return estimate_white_level(image for image in arrays if image.dtype.kind != "f")


def _is_tensor(image: Any) -> bool:
    return hasattr(image, "detach")  # `prepare` reads recordings without importing torch


def is_path(source: Any) -> bool:
    """Return whether a source is the path of a file or folder."""
    return isinstance(source, (str, os.PathLike))


def decode_bytes(image: Any) -> Any:
    """Return the PIL image of a file's bytes, and anything else as it is.

    Raises:
        OSError: they are no picture, or it has too many pixels.
    """
    if not isinstance(image, bytes):
        return image
    try:
        opened = Image.open(io.BytesIO(image))
    except (*PILLOW_ERRORS, Image.DecompressionBombError) as error:
        raise OSError("these bytes are no picture. Give a video by its path.") from error
    check_pixel_count(Path("bytes"), opened.size, MAX_IMAGE_PIXELS)
    return opened


def list_given_images(source: Any) -> Any:
    """Return a source as something with a length, whose items are single images."""
    if isinstance(source, (Image.Image, bytes)):
        return [decode_bytes(source)]
    if hasattr(source, "shape") and getattr(source, "dtype", None) != np.dtype(object):
        shape = tuple(source.shape)
        is_one = len(shape) == 2 or (len(shape) == 3 and {shape[0], shape[2]} & set(CHANNELS))
        if len(shape) == 3 and not _is_tensor(source) and shape[2] not in CHANNELS:
            is_one = len(source) == 3  # which is then refused, as it may as well be gray frames
        if len(shape) == 3 and _is_tensor(source) and shape[0] == 4:
            is_one = shape[2] in CHANNELS  # four gray frames are likelier than RGBA
        if is_one or len(shape) in (3, 4):
            return [source] if is_one else source
        if len(shape) != 1 or np.asarray(source[:0]).dtype.kind != "U":
            raise ValueError(f"an array of shape {shape} is neither an image nor a stack of them.")
    if isinstance(source, Mapping) or not isinstance(source, Iterable):
        raise TypeError(f"cannot find landmarks in {type(source).__name__}. Give {ACCEPTED}.")
    # A reader may deliver each frame in the same buffer.
    is_stream = isinstance(source, Iterator)
    items: list[Any] = [
        each.copy() if is_stream and isinstance(each, np.ndarray) else decode_bytes(each)
        for each in source
    ]
    for t, item in enumerate(items):
        if is_path(item):
            check_exists(path := Path(item))
            if not is_single_image(path):
                raise ValueError(
                    f"a list holds the frames of one recording, but '{path}' is no image. For "
                    "several recordings, use zoo.predict_recordings, which yields their tracks."
                )
        elif not (isinstance(item, Image.Image) or hasattr(item, "shape")):
            raise TypeError(f"item {t} is {type(item).__name__}, and no image. Give {ACCEPTED}.")
    return items


def _scale_alpha(alpha: Array) -> NDArray[np.uint8]:
    """Return an alpha channel in 0 ... 255; floats run to 1, and 16 bits to 65535."""
    opaque = 1 if alpha.dtype.kind == "f" else 65535 if alpha.dtype == np.uint16 else 255
    return np.rint(255 * np.clip(alpha / opaque, 0, 1)).astype(np.uint8)


def move_channels_last(tensor: Any) -> Any:
    """Return the tensor of one image as (H, W, C) if it is (C, H, W), and any other as it is."""
    are_first = tensor.ndim == 3 and len(tensor) in CHANNELS and tensor.shape[2] != 3
    return tensor.movedim(0, -1) if are_first else tensor


def _to_array(image: Any, t: int) -> Array:
    """Return image ``t`` as (H, W, C) with 1, 3 or 4 channels, and its own type of numbers."""
    if isinstance(image, Image.Image):
        image = ImageOps.exif_transpose(image)
        is_deep = image.mode.startswith(("I", "F"))  # converting would clip it to 8 bits
        image = image if is_deep else image.convert("RGB")
    elif _is_tensor(image):
        image = move_channels_last(image.detach().cpu())
        image = image.float() if image.is_floating_point() else image
    array = np.asarray(image)
    pixels = array[..., None] if array.ndim == 2 else array
    if pixels.dtype.kind not in "uif":
        advice = "Convert it to uint8."
    elif not pixels.size:
        advice = "It is empty."
    elif pixels.ndim == 3 and pixels.shape[2] in CHANNELS:
        return pixels
    elif pixels.ndim == 3 and len(pixels) in CHANNELS:
        advice = (
            "If its channels come first, move them: np.moveaxis(images, -3, -1). If these are gray "
            "frames, give them a channel: frames[..., None]."
        )
    else:
        advice = "Give each image of a list by itself, without an axis for the batch."
    raise ValueError(
        f"image {t} must be (H, W, 3) RGB or (H, W) gray, not {array.shape} {array.dtype}. {advice}"
    )


def _scale_floats(image: Array, t: int) -> Array:
    """Convert image ``t`` from [0, 1] to uint8."""
    check_float_range(image, f"image {t}")
    return np.asarray(np.rint(255 * image.astype(np.float32).clip(0, 1)), np.uint8)
