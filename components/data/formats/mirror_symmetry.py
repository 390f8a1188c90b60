"""Infer from labelled poses which keypoints swap places when an image is flipped."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray
from scipy.optimize import linear_sum_assignment

MAX_POSES = 20  # the cost is quadratic: every pose is compared with every other


def infer_flip_pairs(
    pairs: Sequence[tuple[int, int]], poses: NDArray[np.float64]
) -> tuple[tuple[int, int], ...]:
    """Return the (left, right) keypoint pairs that best map mirrored poses onto the originals.

    Names may mislead: if the points around either eye are numbered clockwise, the mirror image of
    the second of the left eye is the last of the right one.

    Args:
        pairs: derived from the keypoint names.
        poses: (F, J, 2), NaN for missing keypoints.

    Returns:
        ``pairs``, unless others fit the poses clearly better.
    """
    if not len(pairs):
        return ()
    poses = poses[:: -(-len(poses) // MAX_POSES)]
    lateral = np.concatenate(np.transpose(pairs))
    partners = np.arange(poses.shape[1])
    partners[lateral] = np.roll(lateral, len(pairs))
    points = poses[..., 0] + 1j * poses[..., 1]
    # align every mirrored pose to every pose by a similarity, on the keypoints that both have
    original, mirrored = np.broadcast_arrays(points[:, None], points.conj()[:, partners])
    known = np.isfinite(original) & np.isfinite(mirrored)
    centroids = [
        np.where(known, pose, 0).sum(axis=-1, keepdims=True)
        / known.sum(axis=-1, keepdims=True).clip(1)
        for pose in (original, mirrored)
    ]
    a, b = (np.where(known, pose - mean, 0) for pose, mean in zip((original, mirrored), centroids))
    rotation = (a * b.conj()).sum(axis=-1) / np.square(np.abs(b)).sum(axis=-1).clip(1e-9)
    aligned = rotation[..., None] * (mirrored - centroids[1]) + centroids[0]
    squared_distance = np.square(
        np.abs(original[:, :, lateral, None] - aligned[:, :, None, lateral])
    )
    valid = np.isfinite(squared_distance)
    if not valid.any(axis=(0, 1)).all():
        return tuple(pairs)
    cost = np.where(valid, squared_distance, 0).sum(axis=(0, 1)) / valid.sum(axis=(0, 1))
    rows, columns = linear_sum_assignment(cost)
    partner_of = dict(zip(lateral.tolist(), partners[lateral[columns]].tolist()))
    inferred = tuple((left, partner_of[left]) for left, _ in pairs)
    symmetric = all(partner_of[right] == left for left, right in inferred)
    clearly_better = cost[rows, columns].sum() < 0.5 * cost.trace()
    complete = {*lateral} == {*np.ravel(inferred)}
    return inferred if clearly_better and symmetric and complete else tuple(pairs)
