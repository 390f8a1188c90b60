"""Convert image tensors to arrays for display, and write them as PNG."""

from __future__ import annotations

import io
from pathlib import Path
from typing import TYPE_CHECKING, Any

import cv2
import numpy as np
from PIL import Image

from components.data.media.own_results import NOTE, png_metadata
from registry.io.atomic import atomic_write

if TYPE_CHECKING:  # preparing data needs no torch
    from torch import Tensor

MAX_ASPECT_RATIO = 16.0  # bounds the size of a panel of line-scan images
BORDER_WIDTH = 3  # pixels
BORDER_COLOURS = ((90, 90, 90), (220, 40, 40))  # of frames that are given, and that are predicted


def to_uint8(image: Tensor) -> np.ndarray:
    """Turn one image (3 or 1, H, W) in [0, 1] into (H, W, 3) uint8 RGB, clipped; RGBA stays."""
    array = image.detach().float().clamp(0, 1).permute(1, 2, 0).cpu().numpy()
    channels = 4 if len(image) == 4 else 3
    return np.ascontiguousarray(
        np.round(np.broadcast_to(array, (*array.shape[:2], channels)) * 255), np.uint8
    )


def pixel_aspect(batch: Any) -> float:
    """Return width / height of a pixel of a batch's images, as it is in the originals.

    Tiles of a grid share one shape, so the median of ``batch.size`` is used; 1 without that.
    """
    if batch.size is None:
        return 1.0
    height, width = (batch.frames if batch.driving is None else batch.driving).shape[-2:]
    aspect = (batch.size[:, 0] / batch.size[:, 1]).median()
    return float(aspect.clamp(1 / MAX_ASPECT_RATIO, MAX_ASPECT_RATIO)) / float(width / height)


def enlarge(image: Tensor, scale: int, aspect: float = 1.0) -> np.ndarray:
    """Turn one image (3 or 1, H, W) in [0, 1] into uint8 RGB, ``scale`` times as large.

    Pixels are repeated, not interpolated. One side is then lengthened to make them ``aspect`` times
    as wide as high.
    """
    array = to_uint8(image)
    for axis, stretch in enumerate((max(1 / aspect, 1), max(aspect, 1))):
        side = array.shape[axis]
        new_side = round(side * scale * stretch)
        array = array.take((2 * np.arange(new_side) + 1) * side // (2 * new_side), axis=axis)
    return array


def add_border(image: Tensor, scale: int, *, new: bool = False, aspect: float = 1.0) -> np.ndarray:
    """Return an enlarged image (3, H, W) in a border: grey, or red if ``new`` (predicted)."""
    border = (BORDER_WIDTH, BORDER_WIDTH, BORDER_WIDTH, BORDER_WIDTH, cv2.BORDER_CONSTANT)
    return cv2.copyMakeBorder(enlarge(image, scale, aspect), *border, value=BORDER_COLOURS[new])


def encode_png(image: np.ndarray, *, synthetic: bool = False, note: str | None = None) -> bytes:
    """Return the PNG of (H, W, 3) uint8 RGB; its comment is ``note``, or that a model drew it."""
    if (note := NOTE if synthetic else note) is None:
        return cv2.imencode(".png", cv2.cvtColor(image, cv2.COLOR_RGB2BGR))[1].tobytes()
    buffer = io.BytesIO()
    Image.fromarray(image).save(buffer, "PNG", pnginfo=png_metadata(note), compress_level=1)
    return buffer.getvalue()


def write_png(
    path: Path, image: np.ndarray, *, synthetic: bool = False, note: str | None = None
) -> None:
    """Write what :func:`encode_png` returns, atomically."""
    with atomic_write(path) as temporary:
        # not imwrite, which does not report a full disk
        temporary.write_bytes(encode_png(image, synthetic=synthetic, note=note))
