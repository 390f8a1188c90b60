"""Keypoints as the labelling page sends and gets them, and as arrays.

A point is placed, hidden or not yet decided. The page has ``[x, y]`` in fractions of the frame's
width and height, ``"hidden"`` or None for these. An array has its position in [-1, 1], infinity
or NaN, so that a point's state goes wherever its animal goes.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

import numpy as np

from registry.type_aliases import Array

HIDDEN = "hidden"

PagePoints = list[list[float] | str | None]


def to_page(instances: Array) -> list[PagePoints]:
    """Return keypoints (N, J, 2) for the page."""
    return [
        [None if math.isnan(x) else HIDDEN if math.isinf(x) else [x, y] for x, y in points]
        for points in ((instances + 1) / 2).tolist()
    ]


def from_page(instances: Sequence[Sequence[Any]], count: int) -> Array:
    """Return the page's instances of ``count`` keypoints as (N, J, 2) float64.

    Raises:
        ValueError: an instance has another number of points, or one is no position.
    """
    xy = np.full((len(instances), count, 2), np.nan)
    for row, points in zip(xy, instances):
        if len(points) != count:
            raise ValueError(f"a frame has {count} points for each animal")
        for j, point in enumerate(points):
            if isinstance(point, str) and point == HIDDEN:
                row[j] = np.inf
            elif point is not None:
                row[j] = 2 * np.asarray_chkfinite(point, float).reshape(2) - 1
    return xy


def only_placed(instances: Array) -> Array:
    """Return keypoints in which the hidden ones are NaN too."""
    return np.where(np.isinf(instances), np.nan, instances)
