"""Assign the detections of a recording to individuals, by pose and motion.

Detections are first linked from frame to frame into tracklets. Those that are too short or too
many are discarded, and the rest are packed into as few columns as possible. Distances are in body
lengths, and a position is the complex number x + iy.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise, permutations
from typing import Any

import numpy as np
from numpy.typing import NDArray
from scipy.optimize import linear_sum_assignment

from components.data.media.video import DEFAULT_FPS
from zoo.inference.tracks import DoubtfulMoment

Array = NDArray[Any]

MEMORY_S = 2.0  # how long a tracklet waits for its animal
MIN_MEMORY_FRAMES = 10
DASH_SPEED = 3.0  # body lengths per second that even a resting animal may take up
MIN_DETECTIONS = 5  # a tracklet with fewer is tentative: it may consist of false detections
TENTATIVE_MEMORY_FRAMES = 3
MIN_RUN = 3  # detections that show, after a longer gap, that the animal is back
MIN_WEIGHT = 1e-3  # of a missing point, which stands at the centre of the others
NUM_SAMPLED_FRAMES = 500  # from which the usual step between frames is estimated
# Costs of a link; one that costs 1 or more is not made.
TENTATIVE_COST = 0.3
GAP_COST = 0.05  # times the logarithm of the frames that it spans
# Swapping two costs nearly the same if their distances sum to less than RATIO * as linked + MARGIN.
DOUBT_RATIO, DOUBT_MARGIN = 1.5, 0.15
NEAR = 1.5  # body lengths within which another animal makes a long gap doubtful
CHUNK = 2**15  # detections that are compared at a time, which bounds the memory

SIMILAR = "a swap fits nearly as well"
GAP = "lost near another animal"
REUSED = "may be another animal"


@dataclass(frozen=True, eq=False)
class Tracking:
    """The identities of M detections.

    Attributes:
        individuals: (M,) int, the column of each detection, counted from 0 in the order of first
            appearance; -1 if it is discarded. No column occurs twice in a frame.
        doubtful: the moments at which identities may be wrong, in the order of their frames.
    """

    individuals: Array
    doubtful: tuple[DoubtfulMoment, ...]


@dataclass(frozen=True, eq=False)
class _Detections:
    frames: Array  # (M,)
    points: Array  # (M, K) complex
    weights: Array  # (M, K)

    def distance(self, first: Array, second: Array, shift: Any = 0) -> Array:
        """Return the weighted mean distance between the points of detections, which broadcast."""
        weights = self.weights[first] * self.weights[second]
        distances = np.abs(self.points[first] + shift - self.points[second])
        mean: Array = (weights * distances).sum(axis=-1) / weights.sum(axis=-1)
        return mean


def track(
    frames: Array,
    xy: Array,
    scores: Array,
    *,
    body_length: float,
    num_individuals: int | None = None,
    fps: float | None = None,
) -> Tracking:
    """Assign all M detections of a recording to individuals, in time proportional to its length.

    Nothing is interpolated: an individual has no detection in the frames in which it was not seen.

    Args:
        frames: (M,) int, the index of each detection's frame, in ascending order.
        xy: (M, K, 2) in pixels; NaN for a missing point.
        scores: (M, K) in [0, 1], the weight of each point; NaN if unknown.
        body_length: of a typical animal, in pixels.
        num_individuals: the number of animals, if known. There are then at most that many columns,
            a lost animal is picked up wherever it reappears, and the surplus with the lowest scores
            is discarded. Otherwise what is seen in only a few frames is discarded, and there are as
            many columns as animals at one time: a newcomer takes the column of one that has left.
        fps: frames per second, if known; it sets for how many frames a lost animal is awaited.

    Raises:
        ValueError: the shapes disagree, the frames are not sorted, or a number is not positive.
    """
    frames, xy, scores = np.asarray(frames, np.int64), np.asarray(xy), np.asarray(scores)
    if xy.shape != (*scores.shape, 2) or scores.ndim != 2 or frames.shape != scores.shape[:1]:
        raise ValueError(
            "frames, xy and scores must have the shapes (M,), (M, K, 2) and (M, K), not "
            f"{frames.shape}, {xy.shape} and {scores.shape}."
        )
    if (np.diff(frames) < 0).any():
        raise ValueError("frames must be in ascending order. Sort the detections by frame.")
    numbers = {"body_length": body_length, "num_individuals": num_individuals, "fps": fps}
    for name, value in numbers.items():
        if value is not None and not 0 < value < math.inf:
            raise ValueError(f"{name} must be a positive number, not {value}.")
    individuals = np.full(len(frames), -1)
    usable = np.isfinite(xy).all(axis=-1).any(axis=-1)
    if not usable.any():
        return Tracking(individuals, ())
    detections = _normalize(frames[usable], xy[usable], scores[usable], body_length)
    memory = max(round(MEMORY_S * (fps or DEFAULT_FPS)), MIN_MEMORY_FRAMES)
    step = _usual_step(detections)
    max_step = max(1.0, 4 * step, DASH_SPEED / (fps or DEFAULT_FPS))
    tracklets = _link_frames(detections, max_step, memory)
    if num_individuals is None:
        duration = int(frames[-1] - frames[0]) + 1
        tracklets = [t for t in tracklets if len(t) >= min(MIN_DETECTIONS, duration // 5)]
    else:
        tracklets = _discard_surplus(detections, tracklets, num_individuals)
    packed = _pack(detections, tracklets)
    columns = [np.concatenate(column) for column in packed]
    rows = np.flatnonzero(usable)
    for individual, column in enumerate(columns):
        individuals[rows[column]] = individual
    doubtful = list(_find_possible_swaps(detections, columns, step, memory))
    if num_individuals is None:
        reuses = {
            (int(detections.frames[tracklet[0]]), individual)
            for individual, parts in enumerate(packed)
            for tracklet in parts[1:]
        }
        # A newcomer would fit any other free column as well, which is not worth a moment each.
        doubtful = [
            moment
            for moment in doubtful
            if moment.reason == GAP
            or reuses.isdisjoint((moment.frame, individual) for individual in moment.individuals)
        ]
        doubtful += (DoubtfulMoment(frame, (individual,), REUSED) for frame, individual in reuses)
    return Tracking(individuals, tuple(sorted(doubtful, key=lambda m: (m.frame, m.individuals))))


def _normalize(frames: Array, xy: Array, scores: Array, body_length: float) -> _Detections:
    present = np.asarray(np.isfinite(xy).all(axis=-1))
    xy = np.where(present[..., None], xy, 0).astype(np.float32, order="C", copy=False)
    points = xy.view(np.complex64)[..., 0]
    points /= body_length
    centres = points.sum(axis=1) / present.sum(axis=1, dtype=np.float32)
    np.copyto(points, centres[:, None], where=~present)
    weights = np.nan_to_num(scores.astype(np.float32), copy=False, nan=1.0) * present
    return _Detections(frames, points, weights.clip(MIN_WEIGHT, 1))


def _frame_bounds(frames: Array) -> Array:
    """Return the first detection of each frame that has any, and then their total."""
    return np.concatenate(([0], np.flatnonzero(np.diff(frames)) + 1, [len(frames)]))


def _usual_step(detections: _Detections) -> float:
    """Return the median distance that a pose moves from one frame to the next."""
    bounds = _frame_bounds(detections.frames)
    adjacent = np.flatnonzero(np.diff(detections.frames[bounds[:-1]]) == 1)
    steps: list[float] = []
    for i in adjacent[:: len(adjacent) // NUM_SAMPLED_FRAMES + 1]:
        before, after = np.arange(*bounds[i : i + 2]), np.arange(*bounds[i + 1 : i + 3])
        distances = detections.distance(before[:, None], after)
        steps.extend(distances[linear_sum_assignment(distances)])
    return float(np.median(steps)) if steps else 0.0


def _link_frames(detections: _Detections, max_step: float, memory: int) -> list[Array]:
    """Return tracklets, each the indices of detections that follow one another."""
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
        gaps, tentative = frames[start] - frames[ends], counts[ends] < MIN_DETECTIONS
        alive = gaps <= np.where(tentative, TENTATIVE_MEMORY_FRAMES, memory)
        ends, gaps, tentative = ends[alive], gaps[alive], tentative[alive]
        shifts = velocities[ends] * coasting[gaps]
        distances = detections.distance(ends[:, None], new, shifts[:, None, None])
        # Squares, since plain distances tie when one animal steps into the place of another.
        costs = (distances / reach[gaps, None]) ** 2
        costs += (gap_cost[gaps] + TENTATIVE_COST * tentative)[:, None]
        rows, columns = linear_sum_assignment(np.minimum(costs, 1))
        fits = 1 - costs[rows, columns]
        linked = fits > 0
        rows, after = rows[linked], new[columns[linked]]
        before = ends[rows]
        shared = weights[before] * weights[after]
        moved = (shared * (points[after] - points[before])).sum(axis=1) / shared.sum(axis=1)
        gain = fits[linked] ** 2 / 2  # a poor link may be to a false detection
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


def _discard_surplus(detections: _Detections, tracklets: list[Array], limit: int) -> list[Array]:
    """Cut tracklets so that at most ``limit`` span any frame; long, confident ones come first."""
    confidence = detections.weights.mean(axis=1)
    times = np.r_[0, np.cumsum(np.diff(detections.frames) > 0)]  # without the empty frames
    occupancy, kept = np.zeros(times[-1] + 1, int), []
    for tracklet in sorted(
        tracklets, key=lambda t: -confidence[t].sum() / (len(t) + 2 * MIN_DETECTIONS)
    ):
        start, stop = times[tracklet[0]], times[tracklet[-1]] + 1
        is_full, offsets = occupancy[start:stop] >= limit, times[tracklet] - start
        fits = ~is_full[offsets]
        cuts = np.flatnonzero(np.diff(np.cumsum(is_full)[offsets[fits]])) + 1
        for part in np.split(tracklet[fits], cuts) if fits.any() else ():
            occupancy[times[part[0]] : times[part[-1]] + 1] += 1
            kept.append(part)
    return kept


def _pack(detections: _Detections, tracklets: list[Array]) -> list[list[Array]]:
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
        column = free[linear_sum_assignment(costs)[1][0]]
        if last_seen[column] < 0:
            column = free[last_seen[free] < 0][0]
        columns[column].append(tracklet)
        busy_until[column] = stops[i]
        if len(tracklet) >= MIN_DETECTIONS or last_seen[column] < 0:
            last_seen[column] = lasts[i]
    return columns


def _find_possible_swaps(
    detections: _Detections, columns: list[Array], step: float, memory: int
) -> Iterator[DoubtfulMoment]:
    """Yield, of each run of frames in which two columns may be swapped, the likeliest frame."""
    found: dict[tuple[int, ...], list[tuple[int, float, str]]] = {}
    for a, b in permutations(range(len(columns)), 2):
        for start in range(0, len(columns[a]) - 1, CHUNK):
            own = columns[a][start : start + CHUNK + 1]
            compared = _compare(detections, own, columns[b], step, memory)
            found.setdefault((min(a, b), max(a, b)), []).extend(compared)
    for pair, doubts in found.items():
        runs: list[list[tuple[int, float, str]]] = []
        for doubt in sorted(doubts):
            frame = doubt[0]
            # A run is limited, so that a long encounter is looked at more than once.
            if runs and frame - runs[-1][-1][0] <= memory // 5 and frame - runs[-1][0][0] <= memory:
                runs[-1].append(doubt)
            else:
                runs.append([doubt])
        for run in runs:
            frame = min(run, key=lambda doubt: doubt[1])[0]
            reason = GAP if any(doubt[2] == GAP for doubt in run) else SIMILAR
            yield DoubtfulMoment(frame, pair, reason)


def _compare(
    detections: _Detections, own: Array, other: Array, step: float, memory: int
) -> Iterator[tuple[int, float, str]]:
    """Yield frame, extra cost of a swap, and reason for each doubtful link of ``own``."""
    frames, distance = detections.frames, detections.distance

    def first_since(indices: Array) -> Array:
        """Return the position in ``other`` of its first detection in or after their frames."""
        return np.searchsorted(other, np.searchsorted(frames, frames[indices]))

    before, after = own[:-1], own[1:]
    position = first_since(after)
    other_before, other_after = (other.take(position + i, mode="clip") for i in (-1, 0))
    gaps = frames[after] - frames[before]
    both_continue = (position > 0) & (position < len(other))
    from_own, from_other = distance(before, after), distance(other_before, after)
    linked = from_own + distance(other_before, other_after)
    to_other = distance(before, other_after)
    swapped = from_other + to_other
    is_similar = both_continue & (swapped < DOUBT_RATIO * linked + DOUBT_MARGIN)
    is_similar &= frames[other_after] - frames[after] < gaps  # else compared when it is back
    is_similar |= (position > 0) & (from_other < from_own) & (from_own > 1)  # a jump to the other
    for leap, span in (
        (from_other, frames[after] - frames[other_before]),
        (to_other, frames[other_after] - frames[before]),
    ):  # a swap would make an animal that stayed in view leap this far
        is_similar &= (span > memory) | (leap**2 < (2 * NEAR + 4 * step) ** 2 * span)
    # The longer it was lost, the farther it may have gone.
    lost = np.flatnonzero(gaps > 1)
    radius = np.minimum(2 * DOUBT_MARGIN + gaps[lost] * max(step, 2 * NEAR / memory), NEAR)
    other_when_lost = other.take(first_since(before[lost]), mode="clip")
    is_near = np.zeros(len(after), bool)
    for mine, theirs in (
        (before[lost], other_when_lost),
        (after[lost], other_before[lost]),
        (after[lost], other_after[lost]),
    ):
        is_recent = np.abs(frames[mine] - frames[theirs]) <= memory
        is_near[lost] |= is_recent & (distance(mine, theirs) < radius)
    for i in np.flatnonzero(is_similar | is_near):
        yield int(frames[after[i]]), float(swapped[i] - linked[i]), GAP if is_near[i] else SIMILAR
