"""Fuse the points of neighbouring frames, whose keyframes err independently of each other."""

from __future__ import annotations

import numpy as np

from zoo.recordings.frame import Array

RADIUS = 4  # frames on either side
TIME_SIGMA = 1.5  # frames
SPACE_SIGMA = 0.1  # sides of a crop; a point that is much further off has really moved
SLOPE_RIDGE = 1e-3  # keeps the line of a point without neighbours level
MIN_WEIGHT = 1e-6


def fuse_points(points: Array, crop_side: float) -> Array:
    """Move each point onto a line through its neighbours in time, of which sure ones count most.

    A steady motion stays as it is, also at its ends, and so does a leap. Scores are kept.

    Shapes:
        (T, K, 3) with x and y in pixels and a score, in consecutive frames -> (T, K, 3)
    """
    xy = points[..., :2]
    trust = np.nan_to_num(points[..., 2:], nan=1.0) ** 2 + MIN_WEIGHT
    margins = (RADIUS, RADIUS), (0, 0), (0, 0)
    padded_xy = np.pad(xy, margins)
    padded_trust = np.pad(trust, margins)
    # The sums of weighted least squares: of lag ** n, and of offset * lag ** n.
    lags = np.zeros((3, *trust.shape))
    moments = np.zeros((2, *xy.shape))
    for lag in range(-RADIUS, RADIUS + 1):
        rows = slice(RADIUS + lag, RADIUS + lag + len(points))
        offsets = padded_xy[rows] - xy
        distances = np.linalg.norm(offsets, axis=-1, keepdims=True) / (SPACE_SIGMA * crop_side)
        weights = padded_trust[rows] * np.exp(-((lag / TIME_SIGMA) ** 2 + distances**2) / 2)
        lags += np.multiply.outer((1, lag, lag**2), weights)
        moments += np.multiply.outer((1, lag), weights * offsets)
    lags[2] += SLOPE_RIDGE * lags[0]
    fused: Array = points.copy()
    intercepts = (lags[2] * moments[0] - lags[1] * moments[1]) / (lags[0] * lags[2] - lags[1] ** 2)
    fused[..., :2] += intercepts
    return fused
