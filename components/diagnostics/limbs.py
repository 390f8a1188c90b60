"""Measure without labels whether landmarks describe a pose: they cover its limbs, and stay on them.

Legend: K landmarks. Coordinates are in [-1, 1].
"""

from __future__ import annotations

import numpy as np
from torch import Tensor

from components.data.motion.articulation import find_limbs
from components.data.motion.point_tracker import Transition
from components.ops.pixel_coordinates import to_pixel
from components.ops.warp import warp
from registry.type_aliases import Array

LIMB_RADIUS = 0.2  # of the root of the subject's area, within which a landmark covers a limb
MAX_ROUND_TRIP = 0.05  # flow that does not lead back so close says nothing about a landmark
MAX_SLIDE = 0.2  # of the landmarks' RMS distance from their centre


def cover_limbs(xy: Array, mask: Array) -> Array:
    """Return for each pixel of the limbs of a mask (H, W) whether a landmark (K, 2) is near it."""
    pixels = np.argwhere(find_limbs(mask))[:, ::-1]
    points = to_pixel(xy, np.array(mask.shape[::-1]))
    distances = np.linalg.norm(pixels[:, None] - points, axis=-1)
    is_covered: Array = (distances <= LIMB_RADIUS * mask.sum() ** 0.5).any(axis=1)
    return is_covered


def find_sliding(before: Tensor, after: Tensor, transition: Transition) -> Array:
    """Return whether landmarks (K, 2) have left the places to which the flow carries them.

    Those for which the flow is unreliable are left out.
    """
    carried = _carry(before, transition.forward)
    is_reliable = (_carry(carried, transition.backward) - before).norm(dim=-1) < MAX_ROUND_TRIP
    radius = (before - before.mean(dim=0)).square().sum(dim=-1).mean().sqrt()
    has_slid: Array = ((carried - after).norm(dim=-1) > MAX_SLIDE * radius)[is_reliable].numpy()
    return has_slid


def _carry(xy: Tensor, grid: Tensor) -> Tensor:
    return warp(grid.movedim(-1, 0)[None], xy[None, None], "border")[0, :, 0].T
