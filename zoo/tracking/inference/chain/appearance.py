"""Describe what each animal looks like, by the colours under its pose, for a tracker."""

import cv2
import numpy as np

from components.data.media.frame import Frame
from components.data.media.grayscale import expand_gray
from components.data.media.resize import cut_window
from registry.type_aliases import Array
from zoo.tracking.inference.chain.estimates import Estimates

PATCH_SIZE = 48  # pixels; each is the mean of its part of a crop, which forgives a small error
VALUES_PER_KEYPOINT = 4


def describe(frame: Frame, estimates: Estimates) -> Array:
    """Return the appearance (M, 4 K) of a whole frame's instances; NaN if a point is missing.

    It is the brightness and the two chroma values at each keypoint, and the brightness halfway from
    there to the middle of the body, each from 0 to 1.
    """
    num_instances, num_keypoints = estimates.xy.shape[:2]
    rows = np.full((num_instances, VALUES_PER_KEYPOINT * num_keypoints), np.nan, np.float32)
    for row, xy, exact_side in zip(rows, estimates.xy, estimates.sides.tolist()):
        if not np.isfinite(xy).all():
            continue
        middle = np.median(xy, axis=0).clip(0, frame.image.shape[1::-1])
        side = max(round(exact_side), 2)
        if side > 2 * PATCH_SIZE:  # shrinking by a whole number is several times as fast
            side = PATCH_SIZE * round(side / PATCH_SIZE)
        left, top = (round(coordinate + (1 - side) / 2) for coordinate in middle.tolist())
        patch = cut_window(frame.image, (left, top, side, side), PATCH_SIZE)
        points = (np.stack((xy, (xy + middle) / 2)) - (left, top) + 0.5) * PATCH_SIZE / side - 0.5
        patch = cv2.cvtColor(expand_gray(patch), cv2.COLOR_RGB2YCrCb)
        at, halfway = _colours_at(patch, points)
        row[:] = np.r_[at.ravel(), halfway[:, 0]] / 255
    return rows


def _colours_at(patch: Array, points: Array) -> Array:
    """Return the colours (..., 3) of a patch at points (..., 2), interpolated bilinearly."""
    inside = points.clip(0, PATCH_SIZE - 1.001)
    (x, y), (u, v) = np.moveaxis(inside.astype(int), -1, 0), np.split(inside % 1, 2, axis=-1)
    above, below = ((1 - u) * patch[row, x] + u * patch[row, x + 1] for row in (y, y + 1))
    colours: Array = (1 - v) * above + v * below
    return colours
