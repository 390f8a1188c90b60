"""Random numbers and textures for generated images."""

import math

import cv2
import numpy as np

from registry.type_aliases import Array

Rng = np.random.Generator


def log_uniform(rng: Rng, low: float, high: float) -> float:
    """Return a number whose logarithm is uniform."""
    return low * math.exp(rng.random() * math.log(high / low))


def random_direction(rng: Rng) -> complex:
    """Return a complex number of length 1."""
    angle = 2 * math.pi * rng.random()
    return complex(math.cos(angle), math.sin(angle))


def random_tint(rng: Rng, strength: float) -> Array:
    """Return factors (3,) float32 around 1 for red, green and blue."""
    return np.exp(strength * rng.standard_normal(3, np.float32))


def smooth_noise(rng: Rng, shape: tuple[int, ...], cell: float, cell_x: float = 0.0) -> Array:
    """Return noise (H, W) float32 of deviation about 1, with blobs `cell` pixels high.

    They are `cell_x` pixels wide, or round if that is 0.
    """
    height, width = shape[:2]
    cells = (2 + int(height / max(cell, 1)), 2 + int(width / max(cell_x or cell, 1)))
    coarse = rng.standard_normal(cells, np.float32)
    return cv2.resize(coarse, (width, height), interpolation=cv2.INTER_CUBIC)


def colourize(grey: Array, colour: Array) -> Array:
    """Return (H, W) times (3,) as (H, W, 3) float32; it is several times faster than NumPy's."""
    return cv2.merge([grey * channel for channel in colour.tolist()])


def to_fixed_point(points: Array) -> Array:
    """Return complex pixel positions (...) as (..., 2) for OpenCV's drawing with ``shift=4``."""
    fixed: Array = np.rint(16 * np.ascontiguousarray(points, complex)[..., None].view(float))
    return fixed.astype(np.int32)
