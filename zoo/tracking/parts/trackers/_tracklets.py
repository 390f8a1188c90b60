"""Link the detections of a recording into tracklets, and pack these into individuals.

Distances are in body lengths, and a position is the complex number x + iy.
"""

from dataclasses import dataclass
from itertools import pairwise
from typing import Any

import numpy as np

from registry.assignment import match
from registry.instances import Instances
from registry.type_aliases import Array

TENTATIVE_MEMORY_FRAMES = 3
MIN_RUN = 3  # detections that show, after a longer gap, that the animal is back
CLOSE_DISTANCE = 0.1  # from its expected place, within which an animal plainly goes on
MIN_WEIGHT = 1e-3  # of a missing point, which stands at the centre of the others
NUM_SAMPLED_FRAMES = 500  # from which the usual step between frames is estimated
# Costs of a link; one that costs 1 or more is not made.
TENTATIVE_COST = 0.3
GAP_COST = 0.05  # times the logarithm of the frames that it spans


@dataclass(frozen=True, eq=False)
class Poses:
    """The M detections of a recording, as complex points in body lengths."""

    frames: Array  # (M,)
    points: Array  # (M, K) complex
    weights: Array  # (M, K)

    def distance(self, first: Array, second: Array, shift: Any = 0) -> Array:
        """Return the weighted mean distance between the points of detections, which broadcast."""
        weights = self.weights[first] * self.weights[second]
        distances = np.abs(self.points[first] + shift - self.points[second])
        return (weights * distances).sum(axis=-1) / weights.sum(axis=-1)


def normalize(instances: Instances, body_length: float) -> Poses:
    """Return the poses of instances that each have a point; ``body_length`` is in pixels."""
    frames, xy, scores = instances.frames, instances.xy, instances.scores
    present = np.asarray(np.isfinite(xy).all(axis=-1))
    xy = np.where(present[..., None], xy, 0).astype(np.float32, order="C", copy=False)
    points = xy.view(np.complex64)[..., 0]
    points /= body_length
    centres = points.sum(axis=1) / present.sum(axis=1, dtype=np.float32)
    np.copyto(points, centres[:, None], where=~present)
    weights = np.nan_to_num(scores.astype(np.float32), copy=False, nan=1.0) * present
    return Poses(frames, points, weights.clip(MIN_WEIGHT, 1))


def _frame_bounds(frames: Array) -> Array:
    """Return the first detection of each frame that has any, and then their total."""
    return np.concatenate(([0], np.flatnonzero(np.diff(frames)) + 1, [len(frames)]))


def usual_step(detections: Poses) -> float:
    """Return the median distance that a pose moves from one frame to the next."""
    bounds = _frame_bounds(detections.frames)
    adjacent = np.flatnonzero(np.diff(detections.frames[bounds[:-1]]) == 1)
    steps: list[float] = []
    for i in adjacent[:: len(adjacent) // NUM_SAMPLED_FRAMES + 1]:
        before, after = np.arange(*bounds[i : i + 2]), np.arange(*bounds[i + 1 : i + 3])
        distances = detections.distance(before[:, None], after)
        steps.extend(distances[match(distances)])
    return float(np.median(steps)) if steps else 0.0


def link_frames(detections: Poses, max_step: float, memory: int, min_length: int) -> list[Array]:
    """Return tracklets, each the indices of detections that follow one another.

    Args:
        detections: all of a recording.
        max_step: the farthest move from one frame to the next, in body lengths.
        memory: the number of frames for which a tracklet waits for its animal.
        min_length: a tracklet with fewer detections is tentative, and waits only briefly.
    """
    frames, points, weights = detections.frames, detections.points, detections.weights
    # Of each detection: the first of its tracklet, its position in it, and the velocity so far.
    origins, counts = np.arange(len(frames)), np.ones(len(frames), np.int32)
    velocities = np.zeros(len(frames), np.complex64)
    # By the number of frames that a link spans
    spans = np.arange(memory + 1).clip(1)
    reach = max_step * np.sqrt(spans.clip(max=4))
    gap_cost = GAP_COST * np.log(spans.clip(max=100))
    coasting = memory / 2 * -np.expm1(-spans / (memory / 2))  # the velocity fades
    ends = np.zeros(0, int)  # the last detection of each tracklet that may continue
    for start, stop in pairwise(_frame_bounds(frames)):
        new = np.arange(start, stop)
        gaps, tentative = frames[start] - frames[ends], counts[ends] < min_length
        alive = gaps <= np.where(tentative, TENTATIVE_MEMORY_FRAMES, memory)
        ends, gaps, tentative = ends[alive], gaps[alive], tentative[alive]
        shifts = velocities[ends] * coasting[gaps]
        distances = detections.distance(ends[:, None], new, shifts[:, None, None])
        # Squares, since plain distances tie when one animal steps into the place of another.
        costs = (distances / reach[gaps, None]) ** 2
        costs += (gap_cost[gaps] + TENTATIVE_COST * tentative)[:, None]
        # Where a lost animal is expected is a guess, which must not break an unbroken tracklet.
        is_continued = (distances[(gaps == 1) & ~tentative] < CLOSE_DISTANCE).any(axis=0)
        costs[np.ix_(gaps > TENTATIVE_MEMORY_FRAMES, is_continued)] = 1
        rows, columns = match(costs, 1)
        before, after = ends[rows], new[columns]
        shared = weights[before] * weights[after]
        moved = (shared * (points[after] - points[before])).sum(axis=1) / shared.sum(axis=1)
        gain = (1 - costs[rows, columns]) ** 2 / 2  # a poor link may be to a false detection
        velocities[after] = (1 - gain) * velocities[before] + gain * moved / gaps[rows]
        origins[after], counts[after] = origins[before], counts[before] + 1
        ends[rows] = -1
        ends = np.concatenate((ends[ends >= 0], new))
    order = np.argsort(origins, kind="stable")
    tracklets = np.split(order, np.flatnonzero(np.diff(origins[order])) + 1)
    return [part for tracklet in tracklets for part in _split_off_strays(frames, tracklet)]


def _split_off_strays(frames: Array, tracklet: Array) -> list[Array]:
    """Split off the scattered detections that a tracklet took after it had lost its animal."""
    cuts: list[int] = []
    for cut in np.flatnonzero(np.diff(frames[tracklet]) > TENTATIVE_MEMORY_FRAMES)[::-1] + 1:
        if (cuts[-1] if cuts else len(tracklet)) - cut >= MIN_RUN:
            break
        cuts.append(cut)
    return np.split(tracklet, cuts[::-1])


def discard_surplus(
    detections: Poses, tracklets: list[Array], limit: int, min_length: int
) -> list[Array]:
    """Cut tracklets so that at most ``limit`` span any frame; long, confident ones come first."""
    confidence = detections.weights.mean(axis=1)
    times = np.r_[0, np.cumsum(np.diff(detections.frames) > 0)]  # without the empty frames
    occupancy, kept = np.zeros(times[-1] + 1, int), []
    for tracklet in sorted(
        tracklets, key=lambda t: -confidence[t].sum() / (len(t) + 2 * min_length)
    ):
        start, stop = times[tracklet[0]], times[tracklet[-1]] + 1
        is_full, offsets = occupancy[start:stop] >= limit, times[tracklet] - start
        fits = ~is_full[offsets]
        cuts = np.flatnonzero(np.diff(np.cumsum(is_full)[offsets[fits]])) + 1
        for part in np.split(tracklet[fits], cuts) if fits.any() else ():
            occupancy[times[part[0]] : times[part[-1]] + 1] += 1
            kept.append(part)
    return kept


def pack(detections: Poses, tracklets: list[Array], min_length: int) -> list[list[Array]]:
    """Return the tracklets of each column; there are as many as tracklets span one frame.

    A tracklet continues the free column that ended nearest to its start, unless one that starts
    before it ends has a better claim to that column.
    """
    tracklets = sorted(tracklets, key=lambda tracklet: tracklet[0])
    firsts, lasts = (np.array([t[i] for t in tracklets], int) for i in (0, -1))
    starts, stops = detections.frames[firsts], detections.frames[lasts]
    num_ended = np.searchsorted(np.sort(stops), starts)
    num_columns = (np.arange(1, len(starts) + 1) - num_ended).max(initial=0)
    columns: list[list[Array]] = [[] for _ in range(num_columns)]
    busy_until = np.full(num_columns, detections.frames[0] - 1)
    last_seen = np.full(num_columns, -1)  # a detection
    for i, tracklet in enumerate(tracklets):
        free = np.flatnonzero(busy_until < starts[i])
        rivals, j = [i], i + 1  # all overlap in time, so each needs a column of its own
        while j < len(starts) and len(rivals) < len(free) and starts[j] <= stops[rivals].min():
            rivals.append(j)
            j += 1
        costs = detections.distance(firsts[rivals, None], last_seen[free])
        costs[:, last_seen[free] < 0] = costs.max() + 1  # an unused column is the last resort
        column = free[match(costs)[1][0]]
        if last_seen[column] < 0:
            column = free[last_seen[free] < 0][0]
        columns[column].append(tracklet)
        busy_until[column] = stops[i]
        if len(tracklet) >= min_length or last_seen[column] < 0:
            last_seen[column] = lasts[i]
    return columns
