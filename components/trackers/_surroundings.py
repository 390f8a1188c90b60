"""Test whether two animals differ in like surroundings, or only as their places and the light do.

Distances are in body lengths, and evidence is in nats.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

import numpy as np
from scipy.spatial import KDTree

from components.trackers._encounters import Encounters
from components.trackers._looks import MIN_SAMPLES, Looks, Pair, Samples, describe
from registry.type_aliases import Array

MAX_DISTANCE, MAX_DELAY = 0.4, 20  # between two samples of one place; the delay is in samples
MAX_JUMP_DISTANCE = 1.0  # between the last sight before a swap and the first one after it
CLEAR_COST = 4.0  # of a swap against clear motion; a cheaper one has the benefit of the doubt


def differ_in_shared_places(looks: Looks, a: int, b: int) -> bool:
    """Return whether most of a pair's difference remains where one was seen soon after another."""
    samples, (first, second) = looks.samples, looks.rows_of(a, b)
    places = samples.places / MAX_DISTANCE
    points = np.column_stack((places.real, places.imag, samples.times / MAX_DELAY))
    distances, nearest = KDTree(points[second]).query(points[first])
    is_mutual = KDTree(points[first]).query(points[second[nearest]])[1] == np.arange(len(first))
    is_match, ratios = is_mutual & (distances < 1), looks.ratios(a, b)
    first, second = first[is_match], second[nearest[is_match]]
    weights = np.minimum(samples.weights[first], samples.weights[second])
    if weights.sum() < MIN_SAMPLES:
        return False
    # Over the whole recording, the ratios of the two are twice the mean margin apart.
    return bool(np.average(ratios[first] - ratios[second], weights=weights) > looks.margin(a, b)[0])


def judge_swaps(
    looks: Looks, encounters: Encounters, owners: Array, pairs: Collection[Pair], window: int
) -> tuple[set[Pair], set[Pair]]:
    """Return the pairs whose swaps are confirmed on the spot, and those whose swaps are refuted.

    If the motion has confused two animals, the looks along each track jump at that moment. If it
    is right, they change only as fast as the light does along the way.

    Args:
        looks: of the individuals.
        encounters: of the recording.
        owners: (S,), the individual of each segment.
        pairs: those to judge. One without a swap is neither confirmed nor refuted.
        window: the number of detections that are averaged on each side of a swap.
    """
    samples, margins = looks.samples, {pair: looks.margin(*pair) for pair in pairs}
    totals, near = dict.fromkeys(pairs, 0.0), set[Pair]()
    for cost, before, after in _iter_swaps(encounters, owners, samples, window):
        a, b = owners[encounters.segments[[before[-1], after[0]]]].tolist()
        if (pair := (min(a, b), max(a, b))) not in pairs:
            continue
        earlier, start = describe(samples.poses, samples.colours, before)
        later, end = describe(samples.poses, samples.colours, after)
        direction, (mean, variance) = looks.directions[a] - looks.directions[b], margins[pair]
        jump = (earlier.mean(axis=0) - later.mean(axis=0)) @ direction
        # This is the log likelihood ratio of a jump by twice the mean margin, against none.
        totals[pair] += mean * (jump - mean) / variance + max(CLEAR_COST - cost, 0) / 2
        if jump > mean and abs(start[-1] - end[0]) < MAX_JUMP_DISTANCE:
            near.add(pair)
    refuted = {pair for pair, total in totals.items() if total < 0}
    return near - refuted, refuted


def _iter_swaps(
    encounters: Encounters, owners: Array, samples: Samples, window: int
) -> Iterator[tuple[float, Array, Array]]:
    """Yield for both tracks of each swap its cost, and their clear detections before and after."""
    is_swap = owners[encounters.before] != owners[encounters.after]
    tracks = encounters.tracks[encounters.before]
    for track in np.unique(tracks[is_swap]):
        rows = np.flatnonzero(samples.is_clear & (encounters.tracks[encounters.segments] == track))
        swaps = (is_swap & (tracks == track)).any(axis=1)
        cuts = np.searchsorted(samples.poses.frames[rows], encounters.frames[swaps])
        for cost, cut in zip(encounters.costs[swaps].tolist(), cuts.tolist()):
            if 0 < cut < len(rows):
                yield cost, rows[max(cut - window, 0) : cut], rows[cut : cut + window]
