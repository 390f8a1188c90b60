"""Convert image tensors to arrays for display, and write them as PNG."""

from __future__ import annotations

from pathlib import Path

import cv2
import numpy as np
from torch import Tensor

from registry.io.atomic import atomic_write


def to_uint8(image: Tensor) -> np.ndarray:
    """Turn one image (3 or 1, H, W) in [0, 1] into (H, W, 3) uint8 RGB, clipped."""
    array = image.detach().float().clamp(0, 1).permute(1, 2, 0).cpu().numpy()
    return np.ascontiguousarray(
        np.round(np.broadcast_to(array, (*array.shape[:2], 3)) * 255), np.uint8
    )


def enlarge(image: Tensor, scale: int) -> np.ndarray:
    """Turn one image (3 or 1, H, W) in [0, 1] into uint8 RGB, every pixel a square of ``scale``."""
    return to_uint8(image).repeat(scale, axis=0).repeat(scale, axis=1)


def add_border(image: Tensor, scale: int, *, new: bool = False) -> np.ndarray:
    """Return an enlarged image (3, H, W) in a border: grey, or red if ``new`` (predicted)."""
    colour = (220, 40, 40) if new else (90, 90, 90)
    border = (3, 3, 3, 3, cv2.BORDER_CONSTANT)
    return cv2.copyMakeBorder(enlarge(image, scale), *border, value=colour)


def write_png(path: Path, image: np.ndarray) -> None:
    """Write (H, W, 3) uint8 RGB, atomically."""
    with atomic_write(path) as temporary:
        # not imwrite, which does not report a full disk
        pixels = cv2.imencode(".png", cv2.cvtColor(image, cv2.COLOR_RGB2BGR))[1]
        temporary.write_bytes(pixels.tobytes())
