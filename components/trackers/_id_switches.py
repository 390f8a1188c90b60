"""Find the moments at which two tracked individuals may have been swapped."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import permutations

import numpy as np

from components.trackers._tracklets import Poses
from registry.instances import PossibleIdSwitch
from registry.type_aliases import Array

# Swapping two costs nearly the same if their distances sum to less than RATIO * as linked + MARGIN.
DOUBT_RATIO, DOUBT_MARGIN = 1.5, 0.15
NEAR = 1.5  # body lengths within which another animal makes a long gap doubtful
CHUNK = 2**15  # detections that are compared at a time, which bounds the memory

SIMILAR = "a swap fits nearly as well"
GAP = "lost near another animal"
REUSED = "may be another animal"


def find_id_switches(
    detections: Poses, packed: list[list[Array]], step: float, memory: int, is_count_known: bool
) -> tuple[PossibleIdSwitch, ...]:
    """Return the possible switches of a recording, the most doubtful first.

    Args:
        detections: all of the recording.
        packed: the tracklets of each individual.
        step: the usual move from one frame to the next, in body lengths.
        memory: the number of frames for which a tracklet waits for its animal.
        is_count_known: if not, each tracklet but an individual's first may be another animal.
    """
    columns = [np.concatenate(tracklets) for tracklets in packed]
    switches = list(_find_possible_swaps(detections, columns, step, memory))  # with their costs
    if not is_count_known:
        reuses = {
            (int(detections.frames[tracklet[0]]), individual)
            for individual, tracklets in enumerate(packed)
            for tracklet in tracklets[1:]
        }
        # A newcomer would fit any other free column as well, which is not worth a moment each.
        switches = [
            (cost, switch)
            for cost, switch in switches
            if switch.reason == GAP
            or reuses.isdisjoint((switch.frame, individual) for individual in switch.individuals)
        ]
        switches += ((0.0, PossibleIdSwitch(frame, (each,), REUSED)) for frame, each in reuses)
    switches.sort(key=lambda item: (item[0], item[1].frame, item[1].individuals))
    return tuple(switch for _, switch in switches)


def _find_possible_swaps(
    detections: Poses, columns: list[Array], step: float, memory: int
) -> Iterator[tuple[float, PossibleIdSwitch]]:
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
            frame, cost, _ = min(run, key=lambda doubt: doubt[1])
            reason = GAP if any(doubt[2] == GAP for doubt in run) else SIMILAR
            yield cost, PossibleIdSwitch(frame, pair, reason)


def _compare(
    detections: Poses, own: Array, other: Array, step: float, memory: int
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
    # If both were out of sight for long, their places tell nothing.
    unseen = frames[after] - np.maximum(frames[before], frames[other_before])
    is_blind = (position > 0) & (unseen > memory)
    is_near |= is_blind
    costs = np.where(is_blind, 0, swapped - linked)
    for i in np.flatnonzero(is_similar | is_near):
        yield int(frames[after[i]]), float(costs[i]), GAP if is_near[i] else SIMILAR
