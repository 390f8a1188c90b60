"""Presence: decide which instances are animals, also where the user has given their number.

An instance is clear if its own score or that of its keypoints is high. A faint one counts only if a
clear one explains it: in a video the same animal just before or after, in an image one it touches.
"""

from collections.abc import Sequence

import numpy as np

from registry.assignment import match
from registry.thresholds import PredictThresholds
from registry.type_aliases import Array
from zoo.tracking.inference.chain.estimates import Estimates

MAX_CONTACT_DISTANCE = 0.5  # between the middles of two poses, in sides of a crop
LINK_FACTOR = 1.4  # times ``max_shift``, since the middle of a faint pose jumps about
NO_LINK = -1


def is_clear(estimates: Estimates, thresholds: PredictThresholds) -> Array:
    """Return which instances (M,) are animals by their own scores."""
    clear = ~(estimates.scores < thresholds.min_presence)
    if thresholds.clear_keypoint_score is not None:
        clear |= estimates.keypoint_scores.mean(axis=1) >= thresholds.clear_keypoint_score
    return np.asarray(clear)


def find_present(
    estimates: Estimates, thresholds: PredictThresholds, is_video: bool, cuts: Sequence[int] = ()
) -> Array:
    """Return which of the M instances of a clip (M,) are animals, each by its own shot."""
    is_present = is_clear(estimates, thresholds)
    if is_present.all():
        return is_present
    bounds, frames = np.r_[0, estimates.counts.cumsum()], estimates.frames
    faint_frames = np.unique(frames[~is_present])

    def rows_of(t: int) -> Array:
        return np.arange(*bounds[t : t + 2])

    if not is_video:
        for rows in map(rows_of, faint_frames):
            distances = _distances(estimates, rows, estimates, rows[is_present[rows]])
            is_present[rows] |= (distances < MAX_CONTACT_DISTANCE).any(axis=1)
        return is_present
    before, after = np.full((2, len(frames)), NO_LINK)
    for t in np.setdiff1d(np.union1d(faint_frames, faint_frames + 1), cuts):
        if 0 < t < len(estimates.counts):
            earlier, later = rows_of(t - 1), rows_of(t)
            distances = _distances(estimates, earlier, estimates, later)
            pairs = match(distances, LINK_FACTOR * thresholds.max_shift)
            earlier, later = earlier[pairs[0]], later[pairs[1]]
            after[earlier], before[later] = later, earlier
    faint = np.flatnonzero(~is_present)
    starts = np.array([0, *cuts, len(estimates.counts)])
    since = _frames_to_clear(faint, before, np.isin(frames, starts))
    until = _frames_to_clear(faint[::-1], after, np.isin(frames + 1, starts))
    nearest = np.fmin(since, until)
    # An animal does not vanish and return in one place, however long it stays faint there.
    is_between = np.isfinite(nearest) & ~np.isnan(since + until)
    return np.asarray(is_between | (nearest <= thresholds.max_faint_frames))


class OnlinePresence:
    """Decides as :func:`find_present` does in a video, but without looking ahead."""

    def __init__(self, thresholds: PredictThresholds) -> None:
        self._thresholds = thresholds
        self._last: Estimates | None = None
        self._faint_frames = np.zeros(0)

    def __call__(self, found: Estimates) -> Estimates:
        """Return those instances of the next frame that are animals."""
        counts = np.full(len(found.scores), np.inf)
        if (last := self._last) is not None:
            distances = _distances(last, slice(None), found, slice(None))
            earlier, later = match(distances, LINK_FACTOR * self._thresholds.max_shift)
            counts[later] = self._faint_frames[earlier] + 1
        counts[is_clear(found, self._thresholds)] = 0
        is_present = counts <= self._thresholds.max_faint_frames
        self._last, self._faint_frames = found.select(is_present), counts[is_present]
        return self._last


def _frames_to_clear(faint: Array, links: Array, is_at_end: Array) -> Array:
    """Return how many links (M,) lead from each instance to a clear one.

    It is infinite if they lead to the end of the shot, and NaN if they break off. Each of the
    rows ``faint`` comes after the one that it is linked to.
    """
    counts = np.zeros(len(links))
    for row in faint.tolist():
        unlinked = np.inf if is_at_end[row] else np.nan
        counts[row] = unlinked if links[row] == NO_LINK else counts[links[row]] + 1
    return counts


def _distances(
    one: Estimates, rows: Array | slice, other: Estimates, columns: Array | slice
) -> Array:
    """Return the distances (R, C) between the middles of poses, in sides of the first's crop."""
    first, second = np.median(one.xy[rows], axis=1), np.median(other.xy[columns], axis=1)
    distances = np.linalg.norm(first[:, None] - second, axis=-1) / one.sides[rows, None]
    known: Array = np.nan_to_num(distances, nan=np.inf)
    return known
