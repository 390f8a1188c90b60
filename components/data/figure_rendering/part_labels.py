"""Where each part of a posed figure is, also where something hides it."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from components.data.figure_rendering.drawing import FAR, Placed
from registry.type_aliases import Array


def draw_part_depths(placed: Placed, parts: Sequence[int], size: tuple[int, int]) -> Array:
    """Return the depth (P, H, W) of each part's own surface in pixels; `FAR` beside the part.

    Args:
        placed: the figure.
        parts: for each joint, the index of the part that turns with it.
        size: width and height of the image.
    """
    width, height = size
    depths = np.full((max(parts) + 1, height * width), FAR, np.float32)
    for joint, points, _, _ in placed.figure:
        turn = (placed.scale * placed.rotations[joint].T).astype(np.float32)
        x, y, z = (points @ turn + placed.joints[joint].astype(np.float32)).T
        columns, rows = np.rint(x).astype(np.intp), np.rint(y).astype(np.intp)
        is_inside = (columns >= 0) & (columns < width) & (rows >= 0) & (rows < height)
        np.maximum.at(depths[parts[joint]], (rows * width + columns)[is_inside], z[is_inside])
    return depths.reshape(-1, height, width)
