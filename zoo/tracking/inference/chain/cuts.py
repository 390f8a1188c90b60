"""Find the cuts of an edited video, and end every track at each of them."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain, count, groupby, pairwise

import numpy as np

from components.data.media.frame import Frame
from components.data.motion.cuts import CutDetector
from registry.instances import CUT_REASON, Identities, Instances, PossibleIdSwitch

MAX_TRACKS = 64  # a result holds each track in every frame, so a long film must reuse their numbers


class OpeningFrame(Frame):
    """A frame that shows another scene than the one before, so that no crop is carried into it."""

    __slots__ = ()


def watch_cuts(frames: Iterable[Frame], detector: CutDetector) -> Iterator[Frame]:
    """Show each frame of a clip to a detector, and yield it, if need be as an `OpeningFrame`."""
    for frame in frames:
        yield OpeningFrame(*frame) if detector.update(frame.image) else frame


def split_scenes(frames: Iterable[Frame]) -> Iterator[tuple[int, Iterator[Frame]]]:
    """Yield each run of frames that `watch_cuts` has not divided, after its number.

    Only a run that continues the frames before these has the number 0.
    """
    num_openings = 0

    def count_openings(frame: Frame) -> int:
        nonlocal num_openings
        num_openings += isinstance(frame, OpeningFrame)
        return num_openings

    return groupby(frames, count_openings)


def track_shots(
    track: Callable[[Instances], Identities],
    instances: Instances,
    cuts: Sequence[int],
    num_individuals: int | None,
) -> Identities:
    """Track each shot by itself, and give its individuals new numbers as far as there are any.

    An individual that a person has identified keeps its number. Where any other takes the number
    of an earlier one, the cut is a doubtful moment.

    Args:
        track: returns the identities of one shot.
        instances: those of the whole clip.
        cuts: the first frame of each shot but the first.
        num_individuals: the number of tracks, if it is fixed.
    """
    individuals = np.full(len(instances), -1)
    used = _anchored(instances)
    limit = num_individuals or MAX_TRACKS
    at_cuts: list[PossibleIdSwitch] = []
    in_shots: list[PossibleIdSwitch] = []
    bounds = [0, *np.searchsorted(instances.frames, cuts), len(instances)]
    for cut, (start, stop) in zip([0, *cuts], pairwise(bounds)):
        if start == stop:
            continue
        shot = instances[start:stop]
        found = track(replace(shot, frames=shot.frames - cut))
        anchored = _anchored(shot)
        preferred = chain(sorted(range(limit), key=used.__contains__), count(limit))
        free = (number for number in preferred if number not in anchored)
        own = np.unique(found.individuals[found.individuals >= 0]).tolist()
        numbers = {each: each if each in anchored else next(free) for each in own}
        individuals[start:stop] = [numbers.get(each, -1) for each in found.individuals.tolist()]
        if start:
            reused = (set(numbers.values()) & used) - anchored
            at_cuts += [PossibleIdSwitch(cut, (number,), CUT_REASON) for number in sorted(reused)]
        used.update(numbers.values())
        for moment in found.possible_switches:
            if concerned := tuple(numbers[each] for each in moment.individuals if each in numbers):
                in_shots.append(replace(moment, frame=cut + moment.frame, individuals=concerned))
    return Identities(individuals, (*at_cuts, *in_shots))


def _anchored(instances: Instances) -> set[int]:
    return set() if instances.anchors is None else set(instances.anchors.tolist()) - {-1}
