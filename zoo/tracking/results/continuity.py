"""Split each track into stretches that show one animal, for filters that must not join two.

Legend: P predicted frames, S of them in which an individual is seen, N individuals, K landmarks.
"""

from collections.abc import Sequence
from itertools import pairwise

import numpy as np

from registry.instances import PossibleIdSwitch
from registry.type_aliases import Array

# An animal jumps if all its points move by more than its length plus this many times the way that
# its speed of that time explains.
MAX_SPEED_FACTOR = 2.0
NUM_SPEED_STEPS = 5  # whose median is that speed
POINT_LENGTH = 0.1  # in sides of the frame: the length of an animal that has only one landmark


def number_stretches(
    xy: Array,
    predicted: Array | slice,
    sizes: Array | None,
    doubtful: Sequence[PossibleIdSwitch],
    max_outlier: int = 0,
) -> Array:
    """Return for each predicted frame and individual (P, N) the number of its stretch.

    A stretch ends at a doubtful moment, at a jump, and where the size of the frames changes.

    Args:
        xy, predicted, sizes, doubtful: as in ``zoo.Tracks``.
        max_outlier: a jump ends no stretch if the animal is back after so many frames or fewer,
            and was never absent meanwhile.
    """
    frames, xy = np.arange(len(xy))[predicted], xy[predicted]
    is_seen = np.isfinite(xy[..., 0]).any(axis=2)
    detections = [np.flatnonzero(column) for column in is_seen.T]
    is_first = np.zeros(xy.shape[:2], bool)
    if sizes is not None:
        is_first[1:] = np.diff(sizes[frames], axis=0).any(axis=1, keepdims=True)
    for n, rows in enumerate(detections):
        if len(rows) > 1:
            points = xy[rows, n]
            jumps = _find_jumps(points, rows, measure_length(points, sizes), max_outlier)
            is_first[rows[jumps], n] = True
    for moment in doubtful:
        row = int(frames.searchsorted(moment.frame))
        concerned = {n: detections[n] for n in moment.individuals if len(detections[n])}
        # A tracker lists one frame of an encounter, though each animal returns at its own time.
        neighbours = [
            rows.take(rows.searchsorted(row) + np.array([-1, 0]), mode="clip")
            for rows in concerned.values()
        ]
        for n, rows in concerned.items():
            first, last = rows.searchsorted([np.min(neighbours), np.max(neighbours)])
            during = rows[max(first - 1, 0) : last + 1]
            is_return = (np.diff(during) > 1) & (during[1:] > np.min(neighbours))
            is_first[during[1:][is_return], n] = True
            is_first[row : row + 1, n] = True
    return is_first.cumsum(axis=0)


def measure_length(points: Array, sizes: Array | None) -> float:
    """Return the usual extent in pixels of an animal (S, K, 2); infinite if nothing tells it."""
    extents = np.linalg.norm(np.nanmax(points, axis=1) - np.nanmin(points, axis=1), axis=-1)
    if extents.any():
        return float(np.median(extents[extents > 0]))
    return np.inf if sizes is None else POINT_LENGTH * float(np.max(sizes))


def _find_jumps(points: Array, rows: Array, length: float, max_outlier: int) -> list[int]:
    """Return the indices of those detections (S, K, 2) that are too far from the one before."""
    least, of_centre = _measure_moves(points[:-1], points[1:], length)
    from scipy.ndimage import median_filter  # slow to import, and seldom needed

    speeds = median_filter(of_centre / np.diff(rows), NUM_SPEED_STEPS, mode="constant")
    reach = length + MAX_SPEED_FACTOR * speeds * np.diff(rows)
    jumps = (np.flatnonzero(least > reach) + 1).tolist()
    outliers = set[int]()
    for away, back in pairwise(jumps):
        steps = back - away + 1
        if back - away <= max_outlier and rows[back] - rows[away - 1] == steps:
            [move], _ = _measure_moves(points[[away - 1]], points[[back]], length)
            if move <= length + MAX_SPEED_FACTOR * speeds[away - 1] * steps:
                outliers |= {away, back}
    return [index for index in jumps if index not in outliers]


def _measure_moves(before: Array, after: Array, length: float) -> tuple[Array, Array]:
    """Return how far the point that moves least, and the centre, move between poses (S, K, 2)."""
    moves = after - before
    distances = np.linalg.norm(moves, axis=-1)
    counts = np.isfinite(distances).sum(axis=1)
    least = np.fmin.reduce(distances, axis=1)
    of_centre = np.linalg.norm(np.nansum(moves, axis=1), axis=-1) / counts.clip(1)
    apart = counts == 0  # other points are seen than before, which may lie a length away
    offsets = np.nanmean(after[apart], axis=1) - np.nanmean(before[apart], axis=1)
    least[apart] = np.linalg.norm(offsets, axis=-1) - length
    return least, of_centre
