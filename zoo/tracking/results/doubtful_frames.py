"""Find the frames of a result that a person should look at first.

Legend: P predicted frames, K landmarks.
"""

from collections.abc import Iterator
from typing import NamedTuple

import numpy as np

from components.visualization.landmarks import UNSURE_SCORE
from registry.type_aliases import Array
from zoo.tracking.results.continuity import MAX_SPEED_FACTOR, NUM_SPEED_STEPS, measure_length
from zoo.tracking.results.tracks import Tracks

MAX_JUMP = 0.2  # in lengths of the animal, beyond the way that a point's speed explains
MIN_DISTANCE_FRAMES = 10  # between two doubtful frames of a video, which else show one mistake


class Doubt(NamedTuple):
    """A frame, the individuals in it that may be wrong, and why, in a few words."""

    frame: int
    individuals: tuple[int, ...]
    reason: str


def find_doubts(tracks: Tracks, count: int) -> list[Doubt]:
    """Return the tracks' own doubtful moments, and then up to ``count`` frames, the worst first.

    In these, a point jumps, a point that is usually sure is not, or an individual comes or goes.
    """
    frames = np.arange(len(tracks.xy))[tracks.predicted]
    is_sequence = not tracks.may_be_unrelated
    rated: list[tuple[float, int, int, str]] = []
    for n in range(tracks.xy.shape[1]):
        xy, scores = tracks.xy[frames, n], tracks.confidence[frames, n]
        is_seen = np.isfinite(xy[..., 0]).any(axis=1)
        signs = list(_find_unsure(scores, is_seen, tracks))
        if is_sequence and is_seen.any():
            signs += (*_find_jumps(xy, scores, is_seen, tracks), *_find_gaps(is_seen))
        rated += ((weight, int(frames[row]), n, why) for weight, row, why in signs)
    doubts = [Doubt(each.frame, each.individuals, each.reason) for each in tracks.doubtful]
    reach = MIN_DISTANCE_FRAMES if is_sequence else 0
    is_taken, limit = np.zeros(len(tracks.xy), bool), len(doubts) + count
    for _, t, n, reason in sorted(rated, key=lambda sign: -sign[0]):
        if not is_taken[t] and len(doubts) < limit:
            doubts.append(Doubt(t, (n,), reason))
            is_taken[max(t - reach, 0) : t + reach + 1] = True
    return doubts


Sign = tuple[float, int, str]  # a weight of 1 or more, the index among the P frames, and a reason


def _find_unsure(scores: Array, is_seen: Array, tracks: Tracks) -> Iterator[Sign]:
    """Yield the frames with low scores (P, K), but not of points that are hardly ever in view."""
    if not is_seen.any():
        return
    is_usually_sure = np.median(np.nan_to_num(scores[is_seen]), axis=0) >= UNSURE_SCORE
    is_unsure = (
        (scores < UNSURE_SCORE) & is_seen[:, None] & (is_usually_sure | ~is_usually_sure.any())
    )
    for row in np.flatnonzero(is_unsure.any(axis=1)).tolist():
        points = np.flatnonzero(is_unsure[row])
        weight = 1 + float((1 - scores[row, points]).sum()) / len(tracks.names)
        yield weight, row, f"the model is unsure of {_list_names(tracks, points)}"


def _find_jumps(xy: Array, scores: Array, is_seen: Array, tracks: Tracks) -> Iterator[Sign]:
    """Yield that end of each jump of the points (P, K, 2) at which they have the lower scores."""
    from scipy.ndimage import median_filter  # slow to import

    steps = np.nan_to_num(np.linalg.norm(np.diff(xy, axis=0), axis=-1))
    speeds = median_filter(steps, (NUM_SPEED_STEPS, 1), mode="constant")
    length = measure_length(xy[is_seen], tracks.sizes)
    jumps = (steps - MAX_SPEED_FACTOR * speeds) / (MAX_JUMP * length)
    for row in np.flatnonzero((jumps > 1).any(axis=1)).tolist():
        points = np.flatnonzero(jumps[row] > 1)
        before, after = scores[row : row + 2, points].mean(axis=1)
        verb = "jumps" if len(points) == 1 else "jump"
        is_first = before < after or (row == 0 and not (jumps[1:2, points] > 1).any())
        yield float(jumps[row].max()), row + (not is_first), f"{_list_names(tracks, points)} {verb}"


def _find_gaps(is_seen: Array) -> Iterator[Sign]:
    """Yield the last frame before an individual is lost, and the first one after it is found."""
    for row in np.flatnonzero(np.diff(is_seen)).tolist():
        if is_seen[row]:
            yield 1.0, row, "it is lost after this frame"
        else:
            yield 1.0, row + 1, "it appears in this frame"


def _list_names(tracks: Tracks, points: Array) -> str:
    if len(points) > 2:
        return f"{len(points)} points"
    return " and ".join(tracks.names[k] for k in points)
