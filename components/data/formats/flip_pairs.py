"""Which keypoints are each other's mirror image, as labelled poses show it."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray
from scipy.optimize import linear_sum_assignment

POSES = 20  # are enough, and every one is compared with every other


def infer_flip_pairs(
    pairs: Sequence[tuple[int, int]], poses: NDArray[np.float64]
) -> tuple[tuple[int, int], ...]:
    """Return pairs of left and right keypoints with the partners that mirrored poses show.

    Names may mislead: if the points around either eye are numbered clockwise, the mirror image of
    the second of the left eye is the last of the right one.

    Args:
        pairs: as the names tell them.
        poses: (F, J, 2), of some frames; NaN where nothing is known.

    Returns:
        ``pairs``, unless others fit the poses clearly better.
    """
    if not len(pairs):
        return ()
    poses = poses[:: -(-len(poses) // POSES)]
    sided = np.concatenate(np.transpose(pairs))
    twins = np.arange(poses.shape[1])
    twins[sided] = np.roll(sided, len(pairs))
    points = poses[..., 0] + 1j * poses[..., 1]
    # every mirrored pose is turned, scaled and shifted onto every pose, as far as both are known
    own, mirrored = np.broadcast_arrays(points[:, None], points.conj()[:, twins])
    known = np.isfinite(own) & np.isfinite(mirrored)
    middles = [
        np.where(known, one, 0).sum(axis=-1, keepdims=True)
        / known.sum(axis=-1, keepdims=True).clip(1)
        for one in (own, mirrored)
    ]
    a, b = (np.where(known, one - mean, 0) for one, mean in zip((own, mirrored), middles))
    turn = (a * b.conj()).sum(axis=-1) / np.square(np.abs(b)).sum(axis=-1).clip(1e-9)
    there = turn[..., None] * (mirrored - middles[1]) + middles[0]
    apart = np.square(np.abs(own[:, :, sided, None] - there[:, :, None, sided]))
    seen = np.isfinite(apart)
    if not seen.any(axis=(0, 1)).all():
        return tuple(pairs)
    far = np.where(seen, apart, 0).sum(axis=(0, 1)) / seen.sum(axis=(0, 1))
    rows, columns = linear_sum_assignment(far)
    found = dict(zip(sided.tolist(), twins[sided[columns]].tolist()))
    others = tuple((left, found[left]) for left, _ in pairs)
    mutual = all(found[right] == left for left, right in others)
    clear = far[rows, columns].sum() < 0.5 * far.trace()
    return others if clear and mutual and {*sided} == {*np.ravel(others)} else tuple(pairs)
