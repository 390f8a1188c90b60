"""Guess from poses which keypoints are joined by limbs."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from components.ops.flip_order import flip_order
from registry.type_aliases import Array

MAX_POSES = 2000
ACROSS_SIDES = 3.0  # factor on the cost of a limb from left to right, as between two knees
MIN_LENGTH = 1e-3  # relative to the pose; to scipy, a cost of 0 would mean no edge


def infer_limbs(poses: Array, flip_pairs: Sequence[Sequence[int]]) -> tuple[tuple[int, int], ...]:
    """Return a tree of short limbs whose lengths vary little, and the mirror image of each.

    Args:
        poses: (N, K, 2), complete and in any units.
        flip_pairs: the (left, right) keypoints.
    """
    from scipy.sparse.csgraph import minimum_spanning_tree  # slow to import

    count = poses.shape[1]
    poses = poses[:: len(poses) // MAX_POSES + 1]
    lengths = np.linalg.norm(poses[:, :, None] - poses[:, None], axis=-1)  # (N, K, K)
    lengths /= lengths.mean(axis=(1, 2), keepdims=True).clip(np.finfo(np.float32).tiny)
    cost = lengths.mean(axis=0).clip(MIN_LENGTH) * lengths.std(axis=0).clip(MIN_LENGTH)

    partner = flip_order(count, flip_pairs)
    cost = cost + cost[np.ix_(partner, partner)]
    sides = np.zeros(count)
    for left, right in flip_pairs:
        sides[[left, right]] = (-1, 1)
    cost[np.outer(sides, sides) < 0] *= ACROSS_SIDES

    tree = np.transpose(minimum_spanning_tree(np.triu(cost, 1)).nonzero()).tolist()
    mirrored = [(partner[a], partner[b]) for a, b in tree]
    return tuple(sorted({(min(limb), max(limb)) for limb in (*tree, *mirrored)}))
