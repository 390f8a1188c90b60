"""Cut tracks wherever two animals could be swapped, and decide each such swap by evidence.

Costs and evidence are in nats: natural logarithms of ratios of probabilities.
"""

from collections.abc import Callable
from dataclasses import dataclass
from itertools import combinations, groupby, pairwise

import numpy as np
from scipy.ndimage import minimum_filter1d

from registry.instances import PossibleIdSwitch
from registry.type_aliases import Array
from zoo.tracking.parts.trackers._tracklets import Poses

MIN_COST, MAX_COST = 0.5, 12.0  # of a swap that is considered; the motion's choice wins a tie
MIN_SPREAD, MAX_SPREAD = 0.05, 5.0  # of where an animal is seen next, in body lengths
LOSS_COST = 2.0  # of losing sight of an animal
MAX_SWEEPS = 5  # over all pairs
CHUNK = 2**15  # detections that are compared at a time, which bounds the memory
ANCHOR_EVIDENCE = 1e4
MAX_MARGIN = 4.0  # of a doubtful moment: the other choice has a probability of about 2 % or more
MAX_TRUST = 10.0  # in the looks, however long they are seen; overruling clear motion is doubtful
OVERRULED = "swapped against the motion"
SIMILAR = "a swap fits nearly as well"
GAP = "lost near another animal"

# Given two individuals, returns for each segment how much better it fits the first than the second.
Evidence = Callable[[int, int], Array]


@dataclass(frozen=True, eq=False)
class Encounters:
    """The E moments at which two tracks may be swapped, and the S segments between them.

    Segment ``c`` begins track ``c``, and later segments have higher numbers. Some are empty.

    Attributes:
        frames: (E,) in ascending order, the first frame after each cut.
        costs: (E,), how much worse the motion fits if the tracks are swapped there.
        is_gap: (E,), whether one of the two was out of sight.
        unseen: (E,), the frames since either was last seen.
        before, after: (E, 2), the segments that end and begin there, in the order of their tracks.
        tracks: (S,), the track of each segment.
        segments: (M,), the segment of each detection; -1 if it is in no track.
    """

    frames: Array
    costs: Array
    is_gap: Array
    unseen: Array
    before: Array
    after: Array
    tracks: Array
    segments: Array

    def resolve(self, individuals: Array, count: int, evidence: Evidence) -> Array:
        """Return the individual (S,) of each segment, of ``count``, starting from ``individuals``.

        For one pair after another, the swaps of least total cost are found by Viterbi's algorithm.
        """
        individuals = individuals.copy()
        for _ in range(MAX_SWEEPS):
            previous = individuals.copy()
            for a, b in combinations(range(count), 2):
                _, costs, members, spans, support = self._chain(individuals, a, b, evidence)
                exchanged = members[_cheapest_exchanges(costs, support)[spans]]
                individuals[exchanged] = a + b - individuals[exchanged]
            if np.array_equal(individuals, previous):
                break
        return individuals

    def find_doubts(
        self, individuals: Array, count: int, evidence: Evidence, spacing: int, max_unseen: int
    ) -> list[PossibleIdSwitch]:
        """Return each pair's closest call within ``spacing`` frames, the most doubtful first.

        The margin of an encounter is what it would cost to decide it the other way. That cost
        comes in two parts: by the motion there, and by the evidence around it. If neither
        animal was seen for more than ``max_unseen`` frames, only an anchor settles it.
        """
        doubts = []
        for pair in combinations(range(count), 2):
            rows, by_motion, _, _, support = self._chain(individuals, *pair, evidence)
            later = _reach(by_motion[::-1], support[::-1])[::-1]
            by_evidence = np.minimum(_reach(by_motion, support), later)
            margins, listed = by_motion + np.minimum(by_evidence, MAX_TRUST), set[int]()
            # After a long absence, other light or another animal may pass for known looks.
            is_listed = margins < MAX_MARGIN
            is_listed |= (self.unseen[rows] > max_unseen) & (by_evidence < ANCHOR_EVIDENCE / 2)
            for i in np.argsort(margins, kind="stable"):
                if is_listed[i] and (frame := int(self.frames[rows[i]])) not in listed:
                    listed.update(range(frame - spacing, frame + spacing + 1))
                    reason = GAP if self.is_gap[rows[i]] else SIMILAR
                    reason = OVERRULED if by_motion[i] < -MAX_MARGIN else reason
                    doubts.append((float(margins[i]), frame, pair, reason))
        return [PossibleIdSwitch(*doubt[1:]) for doubt in sorted(doubts)]

    def _chain(self, individuals: Array, a: int, b: int, evidence: Evidence) -> tuple[Array, ...]:
        """Describe two individuals as n encounters with each other, between n + 1 spans.

        Returns:
            The encounters (n,), the cost (n,) of reversing each, their segments, the span of each
            of these, and the cost (n + 1,) of exchanging the two within a span.
        """
        is_member = (individuals == a) | (individuals == b)
        rows, members = np.flatnonzero(is_member[self.before].all(axis=1)), is_member.nonzero()[0]
        is_swapped = individuals[self.before[rows, 0]] != individuals[self.after[rows, 0]]
        spans = np.searchsorted(self.after[rows, 0], members, side="right")
        fits = evidence(a, b)[members] * np.where(individuals[members] == a, 1, -1)
        support = np.bincount(spans, fits, len(rows) + 1)
        return rows, self.costs[rows] * np.where(is_swapped, -1, 1), members, spans, support


def find_encounters(
    poses: Poses, tracks: list[Array], step: float, memory: int, spacing: int, anchored: Array
) -> Encounters:
    """Return the likeliest moments for a swap.

    Args:
        poses: all detections of a recording.
        tracks: the detections of each track; a track may be empty.
        step: the usual move from one frame to the next, in body lengths.
        memory: the number of frames after which an animal may be anywhere.
        spacing: the least number of frames between two encounters of a pair.
        anchored: ascending frames in which identities are known. Each pair has an encounter between
            any two of them, however unlikely, so that all of them can be obeyed.
    """
    found = []
    for a, b in combinations(range(len(tracks)), 2):
        frames = np.union1d(poses.frames[tracks[a]], poses.frames[tracks[b]])[1:]
        if not len(frames):
            continue
        parts = [
            _swap_costs(poses, tracks[a], tracks[b], frames[start : start + CHUNK], step, memory)
            for start in range(0, len(frames), CHUNK)
        ]
        costs, gaps = map(np.concatenate, zip(*parts))
        is_least = (costs < MAX_COST) & (costs == minimum_filter1d(costs, 2 * spacing + 1))
        chosen = np.flatnonzero(is_least)
        chosen = chosen[np.unique(chosen // spacing, return_index=True)[1]]  # one of equal ones
        bounds = pairwise(np.unique(np.searchsorted(frames, anchored, side="right")))
        needed = [start + costs[start:stop].argmin() for start, stop in bounds]
        found += [(frames[i], a, b, costs[i], *gaps[i]) for i in {*chosen, *needed}]
    rows = []
    for _, group in groupby(sorted(found), key=lambda row: row[0]):
        # Three that meet at once need a second round, or one swap would stand in another's way.
        meeting = list(group)
        is_crowd = len({track for row in meeting for track in row[1:3]}) < 2 * len(meeting)
        rows += meeting * (1 + is_crowd)
    table = np.array(rows, float).reshape(-1, 6)
    frames, pairs = table[:, 0].astype(int), table[:, 1:3].astype(int)
    after = len(tracks) + np.arange(pairs.size).reshape(-1, 2)
    before, segments = np.empty_like(after), np.full(len(poses.frames), -1)
    for track, members in enumerate(tracks):
        own = np.r_[track, after[pairs == track]]
        before[pairs == track] = own[:-1]
        cuts = frames[(pairs == track).any(axis=1)]
        segments[members] = own[np.searchsorted(cuts, poses.frames[members], side="right")]
    costs, owners = table[:, 3].clip(MIN_COST), np.r_[np.arange(len(tracks)), pairs.ravel()]
    is_gap, unseen = table[:, 4] > 0, table[:, 5]
    return Encounters(frames, costs, is_gap, unseen, before, after, owners, segments)


def _swap_costs(
    poses: Poses, first: Array, second: Array, frames: Array, step: float, memory: int
) -> tuple[Array, Array]:
    """Return the cost (F,) of swapping two tracks from each frame on, and is_gap, unseen (F, 2)."""

    def around(track: Array) -> tuple[Array, Array]:
        """Return the last detection before each frame, and the next one; -1 if there is none."""
        padded = np.r_[-1, track, -1].astype(int)
        position = np.searchsorted(track, np.searchsorted(poses.frames, frames))
        return padded[position], padded[position + 1]

    def gaps(before: Array, after: Array) -> Array:
        is_link = (before >= 0) & (after >= 0)
        return np.where(is_link, poses.frames[after] - poses.frames[before], memory + 1)

    def cost(before: Array, after: Array) -> Array:
        """Return the negative log density of a move, under Student's t in the plane."""
        gap = gaps(before, after)
        spread = np.minimum((MIN_SPREAD + 2 * step) * gap**0.75, MAX_SPREAD)
        spread[gap > memory] = MAX_SPREAD
        distance = np.where((before >= 0) & (after >= 0), poses.distance(before, after), spread)
        return 2 * np.log(spread + distance**2 / spread) + LOSS_COST * (gap > 1)

    (a, next_a), (b, next_b) = around(first), around(second)
    costs = cost(a, next_b) + cost(b, next_a) - cost(a, next_a) - cost(b, next_b)
    is_gap = np.maximum(gaps(a, next_a), gaps(b, next_b)) > 1
    unseen = frames - poses.frames[np.maximum(a, b)]
    return costs, np.column_stack((is_gap, unseen))


def _cheapest_exchanges(costs: Array, support: Array) -> Array:
    """Return in which spans (n + 1,) to exchange a pair, given the costs of `Encounters._chain`."""
    # Of each span: the cost so far if it is exchanged, less that if it is not.
    extra = [float(support[0])]
    for cost, own in zip(costs.tolist(), support[1:].tolist()):
        extra.append(own + min(extra[-1], cost) - min(0.0, extra[-1] + cost))
    exchanged = [extra[-1] < -1e-9]
    for cost, own in zip(costs[::-1].tolist(), extra[-2::-1]):
        exchanged.append(own < (cost if exchanged[-1] else -cost))
    return np.array(exchanged[::-1])


def _reach(costs: Array, support: Array) -> Array:
    """Return for each encounter the least cost of exchanging the pair in the spans before it."""
    least, total = [], 0.0
    for cost, own in zip(costs.tolist(), support.tolist()):
        least.append(total + own)
        total = min(least[-1], cost)
    return np.array(least)
