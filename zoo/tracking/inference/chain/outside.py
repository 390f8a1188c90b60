"""Find the keypoints that are not in the picture, although a network gives each one a place."""

import numpy as np

from components.ops.confidence import ABSENT_SCORE, MIN_SCORE, MIN_SHOWN_SHARE
from registry.type_aliases import Array
from zoo.tracking.inference.chain.estimates import Estimates

NOT_FOUND_SCORE = 1.01 * MIN_SCORE  # by which a model says that it has no subject; with rounding
MARGIN_PX = 1.0  # a point on the edge of the picture may be found so far beyond it


def find_cut_off(found: Estimates, sizes: Array | None) -> Array:
    """Return the keypoints (M, K) of which the model sees no trace, in instances that a frame cuts.

    Args:
        found: the instances of T frames.
        sizes: (T, 2), width and height of each frame; None if no instance is known to be cut.
    """
    is_shown = found.keypoint_scores >= ABSENT_SCORE
    shares, is_cut_off = is_shown.mean(axis=1), np.zeros_like(is_shown)
    min_count = min(2, is_shown.shape[1] // 2)  # one point is no pose, unless the model has few
    is_recognised = (shares >= MIN_SHOWN_SHARE) & (is_shown.sum(axis=1) >= min_count)
    rows = np.flatnonzero(is_recognised & (shares < 1))
    if sizes is not None and len(rows):
        xy = np.where(is_shown[rows, :, None], found.xy[rows], np.nan)
        centers = (np.nanmin(xy, axis=1) + np.nanmax(xy, axis=1)) / 2
        reach = found.sides[rows, None] / 2
        rows = rows[((centers < reach) | (centers + reach > sizes[found.frames[rows]])).any(axis=1)]
        is_cut_off[rows] = ~is_shown[rows]
    return is_cut_off


def score_shown_keypoints(found: Estimates, sizes: Array | None) -> Array:
    """Return the mean score (M,) of each instance's keypoints, without those of `find_cut_off`."""
    return np.asarray(found.keypoint_scores.mean(axis=1, where=~find_cut_off(found, sizes)))


def clear_cut_off(points: Array, found: Estimates, individuals: Array, sizes: Array | None) -> None:
    """Take the places of `find_cut_off` from the points (T, N, K, 3) of some individuals (M,).

    An instance loses all of them if the model itself says that it has found no subject.
    """
    is_nobody = (found.keypoint_scores <= NOT_FOUND_SCORE).all(axis=1, keepdims=True)
    is_absent = find_cut_off(found, sizes) | is_nobody
    rows, keypoints = np.nonzero(is_absent & (individuals >= 0)[:, None])
    points[found.frames[rows], individuals[rows], keypoints, :2] = np.nan


def clear_beyond(points: Array, sizes: Array) -> None:
    """Take the places from those points (T, N, K, 3) that lie beyond frames of sizes (T, 2)."""
    xy = points[..., :2]
    is_beyond = (xy < -0.5 - MARGIN_PX) | (xy > sizes[:, None, None] - 0.5 + MARGIN_PX)
    xy[is_beyond.any(axis=-1)] = np.nan
