"""Align poses to each other by similarity transforms. A point is a complex number, x + i y."""

from typing import Any

import numpy as np
from numpy.typing import NDArray

Array = NDArray[Any]

MAX_UPRIGHT_ANGLE = 0.3  # radians by which an upright pose may be rotated to fit another


def to_complex(poses: Array) -> Array:
    """Convert (..., 2) to complex (...); NaN stays NaN."""
    return poses[..., 0] + 1j * poses[..., 1]


def align_all(targets: Array, poses: Array, *, upright: bool = False) -> Array:
    """Align every pose to every target, on the keypoints that both have.

    Args:
        targets, poses: complex, NaN where a keypoint is missing.
        upright: rotate only slightly.

    Shapes:
        (M, K), (N, K) -> (M, N, K), NaN where the pose has no point
    """
    target, pose = np.broadcast_arrays(targets[:, None], poses[None])
    shared = np.isfinite(target) & np.isfinite(pose)
    count = shared.sum(axis=-1, keepdims=True).clip(1)
    target_centre, pose_centre = (
        np.where(shared, each, 0).sum(axis=-1, keepdims=True) / count for each in (target, pose)
    )
    a, b = np.where(shared, target - target_centre, 0), np.where(shared, pose - pose_centre, 0)
    angle = np.angle((a * b.conj()).sum(axis=-1, keepdims=True))
    if upright:
        angle = angle.clip(-MAX_UPRIGHT_ANGLE, MAX_UPRIGHT_ANGLE)
    # the ratio of sizes: least squares would shrink a pose that fits badly to a dot
    sizes = [np.linalg.norm(each, axis=-1, keepdims=True) + 1e-6 for each in (a, b)]
    return sizes[0] / sizes[1] * np.exp(1j * angle) * (pose - pose_centre) + target_centre


def mean_squared_distance(targets: Array, aligned: Array) -> Array:
    """Return how far the poses of :func:`align_all` are from their targets.

    Shapes:
        (M, K), (M, N, K) -> (M, N), infinite if two poses share no keypoint
    """
    squared = np.abs(aligned - targets[:, None]) ** 2
    count = np.isfinite(squared).sum(axis=-1)
    return np.where(count > 0, np.nansum(squared, axis=-1) / count.clip(1), np.inf)


def fit_scale_and_shift(
    target: Array, pose: Array, weights: Array, limits: tuple[float, float] = (0.0, np.inf)
) -> tuple[float, Array]:
    """Return the scale and the shift (2,) with which ``scale * pose + shift`` is nearest a target.

    Args:
        target, pose: (K, 2).
        weights: (K,), of each point's squared distance.
        limits: the smallest and the largest scale.
    """
    target_centre, centre = (np.average(each, 0, weights) for each in (target, pose))
    offsets = pose - centre
    scale = np.sum(weights @ (offsets * (target - target_centre))) / np.sum(weights @ offsets**2)
    scale = min(max(float(scale), limits[0]), limits[1])
    return scale, target_centre - scale * centre
