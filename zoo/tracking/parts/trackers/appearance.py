"""The default tracker, which corrects the tracks of the motion by what the animals look like.

Distances are in body lengths, and evidence is in nats.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace
from itertools import combinations

import numpy as np
from scipy.spatial import KDTree

from registry.instances import Identities, Instances
from registry.roles import TRACKERS
from registry.type_aliases import Array
from zoo.tracking.parts.trackers._encounters import ANCHOR_EVIDENCE, Encounters, Evidence
from zoo.tracking.parts.trackers._looks import (
    MIN_SAMPLES,
    Looks,
    Pair,
    Samples,
    collect_samples,
    describe,
    learn_looks,
)
from zoo.tracking.parts.trackers.pose_motion import PoseMotion

JUMP_SHARE = 0.2  # of a sample's time, over which the looks are averaged on each side of a swap
MAX_DISTANCE, MAX_DELAY = 0.4, 20  # between two samples of one place; the delay is in samples
MAX_JUMP_DISTANCE = 1.0  # between the last sight before a swap and the first one after it
CLEAR_COST = 4.0  # of a swap against clear motion; a cheaper one has the benefit of the doubt


@TRACKERS.register_module("trackers/appearance")
class Appearance(PoseMotion):
    """Tracks as ``trackers/pose_motion`` does, then decides each encounter by the animals' looks.

    The tracks are cut wherever two animals come close or are lost. Their colours and proportions
    are learned from the pieces of the recording itself, and count only for those pairs that they
    tell apart in stretches which were held out. A swap is then undone where it happened. Animals
    that look alike keep the tracks of their motion. Anchors are always obeyed.

    Light, floor and perspective also make two animals differ. Unless a pair differs where both
    have been, its looks therefore count only if they jump at the swaps that they call for. A
    difference that was never seen in like surroundings leaves an encounter doubtful.

    Frame by frame, and if animals come and go in unknown number, only the motion is used.

    Args:
        body_length, memory_s, dash_speed, min_detections, online_memory_frames: as in
            ``trackers/pose_motion``.

    Raises:
        ValueError: an argument is not a positive number.

    Shapes:
        Instances of M poses -> individuals (M,)
    Source: none. Related: idtracker.ai (Romero-Ferrero et al., 2019), which trains a network on
        such pieces
    """

    uses_appearance = uses_anchors = True

    def track(self, instances: Instances, num_individuals: int | None) -> Identities:
        """Return the identities, numbered as the anchors are, or else by first appearance."""
        linked = self._link(instances, num_individuals)
        if linked is None or not linked.packed:
            return Identities(np.full(len(instances), -1))
        rows, poses = linked.rows, linked.poses
        anchors = np.full(len(rows), -1) if instances.anchors is None else instances.anchors[rows]
        has_anchors = bool((anchors >= 0).any())
        is_open = num_individuals is None and any(len(parts) > 1 for parts in linked.packed)
        if is_open and not has_anchors:
            return linked.to_identities(len(instances), is_count_known=False)
        count = max(len(linked.packed), int(anchors.max()) + 1)
        length = linked.moment
        encounters = linked.cut(count, np.unique(poses.frames[anchors >= 0]))
        segments, is_tracked = encounters.segments, encounters.segments >= 0
        votes = np.zeros((count, len(encounters.tracks)))
        is_anchor = is_tracked & (anchors >= 0)
        np.add.at(votes, (anchors[is_anchor], segments[is_anchor]), ANCHOR_EVIDENCE)
        colours = instances.appearance
        if colours is not None and len(rows) < len(colours):
            colours = colours[rows]
        samples = collect_samples(poses, colours, segments, length)
        looks = learn_looks(samples, encounters, count, lambda a, b: votes[a] - votes[b])
        owners, evidence = _decide(looks, encounters, votes, max(round(JUMP_SHARE * length), 1))
        numbers = np.arange(count) if has_anchors else np.argsort(owners[:count])
        individuals = np.full(len(instances), -1)
        individuals[rows[is_tracked]] = numbers[owners[segments[is_tracked]]]
        switches = (
            replace(doubt, individuals=tuple(sorted(numbers[list(doubt.individuals)].tolist())))
            for doubt in encounters.find_doubts(owners, count, evidence, 2 * length, linked.memory)
        )
        return Identities(individuals, tuple(switches))


def _decide(
    looks: Looks, encounters: Encounters, votes: np.ndarray, window: int
) -> tuple[np.ndarray, Evidence]:
    """Return the individual (S,) of each segment, and the evidence that can settle a doubt.

    Args:
        looks, encounters: of the recording.
        votes: (N, S), the evidence of the anchors for each individual.
        window: as in `judge_swaps`.
    """

    def evidence_of(pairs: Collection[Pair]) -> Evidence:
        return lambda a, b: votes[a] - votes[b] + (looks.evidence(a, b) if (a, b) in pairs else 0)

    owners, count = looks.individuals, len(votes)
    distinct = {pair for pair in combinations(range(count), 2) if looks.reliability(*pair)}
    shared = {pair for pair in distinct if differ_in_shared_places(looks, *pair)}
    while True:
        owners = encounters.resolve(owners, count, evidence_of(distinct))
        confirmed, refuted = judge_swaps(looks, encounters, owners, distinct - shared, window)
        if not refuted:
            return owners, evidence_of(shared | confirmed)
        distinct -= refuted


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
