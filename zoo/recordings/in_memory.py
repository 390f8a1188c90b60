"""Images that a program gives to ``zoo.predict``: arrays, tensors, PIL images, or lists of them."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray
from PIL import Image, ImageOps
from torch import Tensor

from components.data.formats.frame_names import FrameNames
from components.data.formats.regions import Regions
from components.data.media.bit_depth import estimate_white_level, sample_indices, to_uint8
from components.data.media.files import is_heif, is_image
from components.data.media.images import read_frame
from components.data.media.transparency import blend, read_on, to_rgba
from registry.data.loader import evenly_spaced
from registry.runtime.progress import track_progress
from registry.type_aliases import Array
from zoo.models.preprocess import RANGE_TOLERANCE
from zoo.recordings.frame import Frame
from zoo.recordings.part import check_not_empty, limit
from zoo.recordings.recording import Recording, check_exists, complete_sizes

NAME = "images"  # of such a recording, in messages and in the names of its frames
CHANNELS = (1, 3, 4)  # gray, RGB and RGBA
ACCEPTED = "a path, a NumPy array, a tensor, a PIL image, or a list of images"


class ImageList(Recording):
    """Images in a given order. Each is converted when it is read, so a memory map stays on disk.

    Args:
        source: as for :func:`zoo.predict`, except for a single path.

    Raises:
        TypeError: it holds something that is no image.
        ValueError: it is empty, an array has no shape of images, or a path is a whole recording.
        FileNotFoundError: a path does not exist.
    """

    is_images = True

    def __init__(self, source: Any) -> None:
        self.path, self._items = Path(NAME), _list_images(source)
        if not len(self._items):
            raise ValueError("there are no images. Give at least one.")
        if isinstance(self._items, list) and all(map(is_path, self._items)):
            self.images = [Path(item) for item in self._items]
        self._sizes = np.zeros((len(self._items), 2), int)

    @property
    def is_single_image(self) -> bool:
        """Whether it is one image."""
        return len(self._items) == 1

    def restrict(self, regions: Regions | None, part: range | None) -> None:
        """Limit it; the numbers of a part are indices of the list."""
        check_not_empty(part, len(self._items), NAME)
        super().restrict(regions, part)
        length = self._indices[-1] + 1
        self.images, self._sizes = self.images[:length], self._sizes[:length]

    @property
    def _indices(self) -> range:
        return limit(self.part, len(self._items))

    def expected_length(self) -> int:
        """Return the number of images."""
        return len(self._indices)

    def is_numbered(self) -> bool:
        """Return whether the order may be that of time; of files, only their names tell."""
        return super().is_numbered() if self.images else not self.is_single_image

    def read_image(self, t: int) -> NDArray[np.uint8]:
        """Return an image as (H, W, 3) RGB.

        Raises:
            ValueError: its shape or its values are not those of an image.
            OSError: its file cannot be read.
        """
        if is_path(item := self._items[t]):
            return read_on(item, self.background, read_frame)
        if (
            self.background
            and isinstance(item, Image.Image)
            and (rgba := to_rgba(item)) is not None
        ):
            return blend(rgba, self.background)
        image, alpha = np.split(_to_array(item, t), [3], axis=-1)
        if image.dtype.kind == "f":
            image = _scale_floats(image, t)
        elif image.dtype != np.uint8:
            image = to_uint8(image, self._white_level)
        if self.background and alpha.size:
            return blend(np.dstack((image, _scale_alpha(alpha))), self.background)
        # a copy, since a view may be read-only or have strides that OpenCV refuses
        return np.array(np.broadcast_to(image, (*image.shape[:2], 3)), order="C")

    @cached_property
    def _white_level(self) -> float:
        """One scale for all images of more than 8 bits, as for the files of a folder."""
        items = ((t, self._items[t]) for t in sample_indices(len(self._items)))
        arrays = (_to_array(item, t)[..., :3] for t, item in items if not is_path(item))
        return estimate_white_level(image for image in arrays if image.dtype.kind != "f")

    def sample(self, count: int) -> list[Frame]:
        """Return up to ``count`` images from all over the list."""
        indices = self._indices
        return [Frame(self.read_image(indices[i])) for i in evenly_spaced(len(indices), count)]

    def iter_frames(self, clip: int, start: int) -> Iterator[Frame]:
        """Yield the images at their own sizes; none is left out, so that each keeps its index."""
        indices = self._indices[start:]
        for t in indices if self.is_single_image else track_progress(indices, len(indices), NAME):
            image = self.read_image(t)
            self._sizes[t] = image.shape[1], image.shape[0]
            if self.regions is not None:
                self.regions.check_size(self._sizes[t].tolist(), f"image {t}")
            yield Frame(image)

    def frame_names(self, name: str, num_frames: int) -> Sequence[str]:
        """Return the names of the files, or their paths if names repeat; else numbers."""
        if not self.images:
            return FrameNames(NAME, num_frames)
        images = self.images[:num_frames]
        names = [image.name for image in images]
        return names if len(set(names)) == len(names) else [i.as_posix() for i in images]

    def frame_sizes(self, num_frames: int) -> Array:
        """Return the size of each image."""
        return complete_sizes(self._sizes)

    def media(self) -> str | list[str]:
        """Return the absolute paths of the images; "" unless all are files."""
        return super().media() if self.images else ""


def is_path(source: Any) -> bool:
    """Return whether a source is the path of a file or folder."""
    return isinstance(source, (str, os.PathLike))


def _list_images(source: Any) -> Any:
    """Return a source as something with a length, whose items are single images."""
    if isinstance(source, Image.Image):
        return [source]
    if hasattr(source, "shape") and getattr(source, "dtype", None) != np.dtype(object):
        shape = tuple(source.shape)
        is_one = len(shape) == 2 or (len(shape) == 3 and {shape[0], shape[2]} & set(CHANNELS))
        if len(shape) == 3 and not isinstance(source, Tensor) and shape[2] not in CHANNELS:
            is_one = len(source) == 3  # which is then refused, as it may as well be gray frames
        if len(shape) == 3 and isinstance(source, Tensor) and shape[0] == 4:
            is_one = shape[2] in CHANNELS  # four gray frames are likelier than RGBA
        if is_one or len(shape) in (3, 4):
            return [source] if is_one else source
        if len(shape) != 1 or np.asarray(source[:0]).dtype.kind != "U":
            raise ValueError(f"an array of shape {shape} is neither an image nor a stack of them.")
    if isinstance(source, (bytes, Mapping)) or not isinstance(source, Iterable):
        raise TypeError(f"cannot find landmarks in {type(source).__name__}. Give {ACCEPTED}.")
    # A reader may deliver each frame in the same buffer.
    is_stream = isinstance(source, Iterator)
    items = [each.copy() if is_stream and isinstance(each, np.ndarray) else each for each in source]
    for t, item in enumerate(items):
        if is_path(item):
            check_exists(path := Path(item))
            if path.is_dir() or not (is_image(path) or is_heif(path)):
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
    scaled: NDArray[np.uint8] = np.rint(255 * np.clip(alpha / opaque, 0, 1)).astype(np.uint8)
    return scaled


def _to_array(image: Any, t: int) -> Array:
    """Return image ``t`` as (H, W, C) with 1, 3 or 4 channels, and its own type of numbers."""
    if isinstance(image, Image.Image):
        image = ImageOps.exif_transpose(image)
        is_deep = image.mode.startswith(("I", "F"))  # converting would clip it to 8 bits
        image = image if is_deep else image.convert("RGB")
    elif isinstance(image, Tensor):
        image = image.detach().cpu()
        if image.ndim == 3 and len(image) in CHANNELS and image.shape[2] != 3:
            image = image.movedim(0, -1)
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
    low, high = float(image.min()), float(image.max())
    if low >= -RANGE_TOLERANCE and high <= 1 + RANGE_TOLERANCE:
        return np.asarray(np.rint(255 * image.astype(np.float32).clip(0, 1)), np.uint8)
    advice = "Divide by 255." if low >= 0 else "Undo its normalisation, and remove NaN, if any."
    raise ValueError(
        f"image {t} must have floats in [0, 1], not from {low:.3g} to {high:.3g}. {advice}"
    )
