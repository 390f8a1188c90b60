"""Track points from frame to frame with sparse optical flow."""

from collections.abc import Iterable, Iterator
from itertools import pairwise

import cv2
import numpy as np

from components.data.motion.optical_flow import sparse_flow
from registry.type_aliases import Array

MAX_ROUND_TRIP_ERROR = 0.002  # of forward-backward tracking; the image is 2 wide


def track_forward_backward(images: Iterable[Array], points: Array) -> Iterator[Array]:
    """Yield the points of the first image in each later one, until all are lost.

    A point is lost once it does not return to its start when it is tracked back (Kalal et al.,
    2010), as after a cut or when a limb is hidden.

    Shapes: images (H, W, 3) uint8 RGB; points (J, 2) in normalized coordinates, NaN where lost.
    """
    grey = (cv2.cvtColor(image, cv2.COLOR_RGB2GRAY) for image in images)
    current, frame_pairs = points, []
    for pair in pairwise(grey):
        frame_pairs.append(pair)
        backward = current = track_points(*pair, current)
        for before, after in reversed(frame_pairs):
            backward = track_points(after, before, backward)
        returned = np.linalg.norm(backward - points, axis=-1, keepdims=True) < MAX_ROUND_TRIP_ERROR
        if not returned.any():
            return
        current = np.where(returned, current, np.nan)
        yield current


def track_or_hold(before: Array, after: Array, points: Array) -> Array:
    """Like :func:`track_points`, but lost points keep their previous position."""
    moved = track_points(before, after, points)
    return np.where(np.isnan(moved), points, moved)


def track_points(before: Array, after: Array, points: Array) -> Array:
    """Return where points of an image are in the next one, by Lucas and Kanade's method.

    Shapes: before, after (H, W) uint8; points (J, 2) in normalized coordinates, NaN where lost.
    """
    known = np.isfinite(points).all(axis=-1)
    if not known.any():
        return points
    size = np.array(before.shape[::-1])
    pixels = (((points[known] + 1) * size - 1) / 2).astype(np.float32)[:, None]
    tracked = sparse_flow(before, after, pixels)[:, 0].astype(np.float64)
    result = points.copy()
    result[known] = (2 * tracked + 1) / size - 1
    return result
