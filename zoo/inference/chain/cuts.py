"""Find the cuts of an edited video, and end every track at each of them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain, count, pairwise

import cv2
import numpy as np

from components.data.media.grayscale import expand_gray
from components.data.media.resize import resize_by_halving
from registry.instances import Identities, Instances, PossibleIdSwitch
from zoo.recordings.frame import Array, Frame

THUMBNAIL_SIZE = 48
MAX_PAN = 6  # pixels of a thumbnail, by which the camera may move from one frame to the next
MIN_CORRELATION = 0.5  # of two frames of one shot, at their best shift
MIN_CHANGE = 12  # grey levels, on average; a plain or dark scene correlates by chance
DETAIL_BLUR = 4.0  # pixels of a thumbnail; many scenes share what is coarser, as sky over ground
MAX_TRACKS = 64  # a result holds each track in every frame, so a long film must reuse their numbers
REASON = "a cut"


class CutFinder:
    """Watches consecutive frames.

    Attributes:
        cuts: the index of the first frame of each shot but the first.
    """

    def __init__(self) -> None:
        self.cuts: list[int] = []

    def watch(self, frames: Iterable[Frame]) -> Iterator[Frame]:
        """Yield the frames of a clip as they are, and note its cuts."""
        last = None
        for index, frame in enumerate(frames):
            thumbnail = _shrink(frame)
            if last is not None and _is_cut(last, thumbnail):
                self.cuts.append(index)
            last = thumbnail
            yield frame


def split_shots(frames: Sequence[Frame]) -> list[Sequence[Frame]]:
    """Return the runs of consecutive frames that have no cut."""
    finder = CutFinder()
    frames = list(finder.watch(frames))
    return [frames[start:stop] for start, stop in pairwise([0, *finder.cuts, len(frames)])]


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
            at_cuts += [PossibleIdSwitch(cut, (number,), REASON) for number in sorted(reused)]
        used.update(numbers.values())
        for moment in found.possible_switches:
            if concerned := tuple(numbers[each] for each in moment.individuals if each in numbers):
                in_shots.append(replace(moment, frame=cut + moment.frame, individuals=concerned))
    return Identities(individuals, (*at_cuts, *in_shots))


def _anchored(instances: Instances) -> set[int]:
    return set() if instances.anchors is None else set(instances.anchors.tolist()) - {-1}


def _shrink(frame: Frame) -> Array:
    small = resize_by_halving(frame.image, THUMBNAIL_SIZE, THUMBNAIL_SIZE)
    return expand_gray(small).astype(np.float32)


def _is_cut(earlier: Array, later: Array) -> bool:
    """Return whether two thumbnails differ by more than a pan or a change of exposure explains."""
    if np.abs(earlier - later).mean() < MIN_CHANGE:
        return False
    return _correlate(earlier, later) < MIN_CORRELATION


def _correlate(earlier: Array, later: Array) -> float:
    first, second = (x - cv2.GaussianBlur(x, (0, 0), DETAIL_BLUR) for x in (earlier, later))
    middle = second[MAX_PAN:-MAX_PAN, MAX_PAN:-MAX_PAN]
    return float(cv2.matchTemplate(first, middle, cv2.TM_CCORR_NORMED).max())
