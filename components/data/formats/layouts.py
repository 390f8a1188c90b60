"""Tell from their geometry whether numbered keypoints follow a known layout.

Their number alone says nothing: a worm may have 68 points, and a fish 33.
"""

from collections.abc import Sequence

import numpy as np

from registry.type_aliases import Array

# Two points that are close in every pose and view, and two that are further apart.
Proportion = tuple[tuple[int, int], tuple[int, int]]

CLEARLY_SHORTER = 0.8
# The 68 points of 300-W. Eyes and lips are rings, whose last point is next to their first.
FACE: tuple[Proportion, ...] = (
    *(((36, 41), (36, 39)), ((42, 47), (42, 45)), ((48, 59), (48, 54)), ((60, 67), (60, 64))),
    *(((36, 39), (36, 45)), ((42, 45), (36, 45)), ((39, 42), (36, 45))),
    *(((21, 22), (17, 26)), ((31, 35), (0, 16)), ((27, 28), (27, 8))),
)
# The 33 of MediaPipe. Eyes and mouth are nearer to the nose than an elbow is to its shoulder, and
# hands and feet are shorter than arms and legs.
BODY: tuple[Proportion, ...] = (
    *(((0, 3), (11, 13)), ((0, 6), (12, 14)), ((0, 9), (11, 13)), ((0, 10), (12, 14))),
    *(((15, 21), (11, 15)), ((16, 22), (12, 16)), ((27, 31), (23, 27)), ((28, 32), (24, 28))),
)


def measure_misfit(poses: Array, proportions: Sequence[Proportion]) -> float:
    """Return the second largest ratio of a short distance to its long one, in the median pose.

    It is below `CLEARLY_SHORTER` for poses (N, K, 2) of that layout, and about 1 for points in no
    order. It is NaN if too many are missing to tell.
    """
    ends = poses[:, np.array(proportions)]  # (N, P, short and long, two ends, 2)
    lengths = np.linalg.norm(ends[..., 0, :] - ends[..., 1, :], axis=-1)
    known = [each[np.isfinite(each).all(axis=1)] for each in lengths.swapaxes(0, 1)]
    medians = [np.median(each, axis=0) for each in known if len(each)]
    ratios = sorted(short / long for short, long in medians if long > 0)
    return float(ratios[-2]) if 2 * len(ratios) >= len(proportions) else np.nan
