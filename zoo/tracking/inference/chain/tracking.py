"""Track: say which individual each instance is, in a whole recording or frame by frame."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from itertools import count

import numpy as np

from registry.assignment import match
from registry.data.loader import evenly_spaced
from registry.instances import Identities, Instances
from registry.protocols import OnlineTracker, Tracker
from registry.tracking import start_online, track_recording
from registry.type_aliases import Array
from zoo.tracking.inference.chain.cuts import track_shots
from zoo.tracking.inference.chain.estimates import Estimates

NUM_COMPARED_FRAMES, MIN_STEPS = 200, 3
MIN_LEAD = 1.25  # in prominence; subjects that are about alike keep their order


def is_continuous(estimates: Estimates, max_step: float) -> bool:
    """Return whether most poses are within ``max_step`` crop sides of one in the frame before."""
    bounds, steps = np.r_[0, estimates.counts.cumsum()], []
    for t in evenly_spaced(len(estimates.counts) - 1, NUM_COMPARED_FRAMES):
        before, after = np.arange(*bounds[t : t + 2]), np.arange(*bounds[t + 1 : t + 3])
        offsets = estimates.xy[before, None] - estimates.xy[after]
        distances = np.linalg.norm(offsets, axis=-1).mean(axis=-1) / estimates.sides[after]
        steps += distances[match(np.nan_to_num(distances, nan=1))].tolist()
    return len(steps) >= MIN_STEPS and bool(np.percentile(steps, 75) < max_step)


def put_main_first(identities: Identities, estimates: Estimates, is_tracked: bool) -> Identities:
    """Give the number 0 to the individual that is clearly the largest, surest and longest in view.

    Unless they are tracked, that is decided for each frame.
    """
    individuals = identities.individuals
    if individuals.max(initial=0) < 1:
        return identities
    groups = np.zeros_like(individuals) if is_tracked else estimates.frames
    prominence = np.zeros((groups.max() + 1, individuals.max() + 2))  # the last column takes -1
    np.add.at(prominence, (groups, individuals), estimates.scores * estimates.sides)
    mains = prominence[:, :-1].argmax(axis=1)
    mains *= prominence[:, :-1].max(axis=1) > MIN_LEAD * prominence[:, 0]

    def renumber(numbers: Array, main: Array) -> Array:
        return np.where(numbers == main, 0, numbers + ((numbers >= 0) & (numbers < main)))

    switches = [
        replace(each, individuals=tuple(renumber(np.array(each.individuals), mains[0]).tolist()))
        for each in identities.possible_switches
    ]
    return Identities(renumber(individuals, mains[groups]), switches)


def _number_by_score(frames: Array) -> Identities:
    return Identities(np.arange(len(frames)) - np.searchsorted(frames, frames))


@dataclass(frozen=True)
class Tracking:
    """Gives instances their individuals.

    Attributes:
        tracker: None numbers the instances of each frame by descending score, which suits a single
            animal and images without an order.
        num_individuals: the most instances that a frame has; None if there is no limit.
        cuts: the frames before which every track ends.
    """

    tracker: Tracker | OnlineTracker | None
    num_individuals: int | None
    cuts: Sequence[int] = ()

    def track(
        self, estimates: Estimates, fps: float | None, anchors: Array | None = None
    ) -> Identities:
        """Return the identities of a clip's instances; see ``Instances`` for the arguments."""
        if not len(estimates.scores) or (self.tracker is None and not self.cuts):
            return _number_by_score(estimates.frames)
        instances = replace(estimates.to_instances(fps), anchors=anchors)
        if self.cuts:
            return track_shots(self._track_shot, instances, self.cuts, self.num_individuals)
        return self._track_shot(instances)

    def _track_shot(self, instances: Instances) -> Identities:
        if self.tracker is None:
            return _number_by_score(instances.frames)
        return track_recording(self.tracker, instances, self.num_individuals)

    def start(self) -> Callable[[Estimates], Array]:
        """Return the function that gives the individuals (M,) of each next frame's instances.

        Raises:
            ConfigError: the tracker only takes whole recordings.
        """
        if self.tracker is None:
            return lambda estimates: np.arange(len(estimates.scores))
        update, frames = start_online(self.tracker, self.num_individuals), count()
        return lambda estimates: update(estimates.to_instances(first_frame=next(frames)))
