"""Points carried from frame to frame by optical flow."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import pairwise
from typing import Any

import cv2
import numpy as np
from numpy.typing import NDArray

Array = NDArray[Any]

RETURN = 0.002  # how near to its start a point must come back; the image is 2 wide


def track_forward_backward(images: Iterable[Array], points: Array) -> Iterator[Array]:
    """Yield the points of the first image in each later one, until all are lost.

    A point is lost once it does not return to its start when it is tracked back (Kalal et al.,
    2010), as after a cut or when a limb is hidden.

    Shapes: images (H, W, 3) uint8 RGB; points (J, 2) in contract coordinates, NaN where lost.
    """
    grey = (cv2.cvtColor(image, cv2.COLOR_RGB2GRAY) for image in images)
    now, steps = points, []
    for step in pairwise(grey):
        steps.append(step)
        back = now = track_points(*step, now)
        for before, after in reversed(steps):
            back = track_points(after, before, back)
        returned = np.linalg.norm(back - points, axis=-1, keepdims=True) < RETURN
        if not returned.any():
            return
        now = np.where(returned, now, np.nan)
        yield now


def track_or_hold(before: Array, after: Array, points: Array) -> Array:
    """Return what :func:`track_points` does, but lost points stay where they were."""
    moved = track_points(before, after, points)
    return np.where(np.isnan(moved), points, moved)


def track_points(before: Array, after: Array, points: Array) -> Array:
    """Return where points of an image are in the next one, by Lucas and Kanade's method.

    Shapes: before, after (H, W) uint8; points (J, 2) in contract coordinates, NaN where lost.
    """
    known = np.isfinite(points).all(axis=-1)
    if not known.any():
        return points
    size = np.array(before.shape[::-1])
    pixels = (((points[known] + 1) * size - 1) / 2).astype(np.float32)[:, None]
    moved, found, _ = cv2.calcOpticalFlowPyrLK(
        before, after, pixels, pixels.copy(), winSize=(15, 15)
    )
    there = np.where(found.astype(bool), moved[:, 0], np.nan).astype(np.float64)
    result = points.copy()
    result[known] = (2 * there + 1) / size - 1
    return result
