"""Give a model's square images the aspect ratio of the frames that they stand for."""

import math
from collections.abc import Sequence
from typing import Any, cast

import cv2
import numpy as np
from numpy.typing import NDArray

from registry.image_size import ImageSize, as_pair

Image = NDArray[np.uint8]  # (H, W, 3) RGB


def display_size(affine: NDArray[Any], side: ImageSize) -> tuple[int, int]:
    """Return the (width, height) at which a model's image looks undistorted.

    No edge shrinks, so no detail is lost. One that grows is even, as H.264 requires.

    Args:
        affine: (2, 3), from pixels of the original to [-1, 1], as ``Preprocess.fitted`` returns it.
        side: of the model's image, or its (height, width).
    """
    ratio = float(affine[1, 1] / affine[0, 0])  # width / height of what the image shows
    height, width = as_pair(side)
    if math.isclose(ratio, width / height):
        return width, height
    if ratio > width / height:
        return 2 * round(height * ratio / 2), height
    return width, 2 * round(width * (1 / ratio) / 2)


def resize(image: Image, size: tuple[int, int]) -> Image:
    """Enlarge an image to (width, height)."""
    return cast(
        Image, cv2.resize(np.ascontiguousarray(image), size, interpolation=cv2.INTER_LINEAR)
    )


def shrink_to(image: Image, size: Sequence[int]) -> Image:
    """Reduce an image to (width, height), as a plain array."""
    return np.asarray(cv2.resize(np.ascontiguousarray(image), size, interpolation=cv2.INTER_AREA))


def scale_to_height(size: tuple[int, int], height: int) -> tuple[int, int]:
    """Return the size with the same aspect ratio and a given height; a new width is even."""
    return size if size[1] == height else (2 * round(size[0] * height / size[1] / 2), height)
