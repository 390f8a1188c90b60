"""Decide on which keypoints several views of one subject agree."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

AGREEING_SHARE = 2 / 3  # of the views


def find_consensus(views: NDArray[Any], max_distance: float) -> tuple[NDArray[Any], NDArray[Any]]:
    """Return the median of some predictions, and whether two thirds of them lie near it.

    Shapes:
        views (V, K, C), whose first two channels are x and y -> (K, C), and (K,) bool
    """
    median = np.median(views, axis=0)
    distances = np.linalg.norm(views[..., :2] - median[:, :2], axis=-1)
    return median, np.quantile(distances, AGREEING_SHARE, axis=0) < max_distance
