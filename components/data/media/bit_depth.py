"""Convert images of more than 8 bits per channel to uint8, with one scale per recording.

Scientific cameras store 10, 12 or 14 bits in 16-bit files without saying so. Keeping the upper 8 of
the 16 bits would give nearly black frames, and normalizing each frame would make them flicker. So
the sensor's bit depth is estimated once, from frames spread over the recording.
"""

import math
from collections.abc import Iterable
from typing import Any

import cv2
import numpy as np
from numpy.typing import NDArray

NUM_SAMPLES = 32  # frames from which the white level is estimated


def sample_indices(length: int) -> list[int]:
    """Return up to `NUM_SAMPLES` evenly spaced frame indices, including the first and the last."""
    return sorted({i * max(length - 1, 0) // (NUM_SAMPLES - 1) for i in range(NUM_SAMPLES)})


def estimate_white_level(images: Iterable[NDArray[Any]]) -> float:
    """Return the value that maps to white: the next power of two above the brightest value.

    It is at least 256, except for floating-point images in [0, 1], where it is 1. Isolated hot
    pixels are ignored.

    Shapes: each image (H, W) or (H, W, 3), of any numeric type.
    """
    peak, is_float = 0.0, False
    for image in images:
        is_float = image.dtype.kind == "f"
        values = image if image.dtype == np.uint16 else np.nan_to_num(image.astype(np.float32))
        peak = max(peak, float(cv2.medianBlur(np.ascontiguousarray(values), 3).max()))
        if image.dtype == np.uint16 and peak >= 2**15:  # no later frame can raise the level
            break
    if is_float and peak <= 1:
        return 1.0
    return float(2 ** max(math.frexp(peak)[1], 8))


def to_uint8(image: NDArray[Any], white_level: float) -> NDArray[np.uint8]:
    """Map [0, white_level) linearly to [0, 255]; values outside that range are clipped."""
    if image.dtype == np.uint8:
        return image
    if image.dtype == np.uint16:  # a lookup table needs no floating-point copy
        table = np.minimum(np.arange(2**16) * (256 / white_level), 255).astype(np.uint8)
        return table[image]
    scaled = np.nan_to_num(image.astype(np.float32)) * (256 / white_level)
    return scaled.clip(0, 255).astype(np.uint8)
