"""Track: say which individual each instance is, in a whole recording or frame by frame."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from itertools import count

import numpy as np

from registry.instances import Identities
from registry.protocols import OnlineTracker, Tracker
from registry.tracking import start_online, track_recording
from zoo.inference.chain.estimates import Array, Estimates


@dataclass(frozen=True)
class Tracking:
    """Gives instances their individuals.

    Attributes:
        tracker: None numbers the instances of each frame by descending score, which suits a single
            animal and images without an order.
        num_individuals: the most instances that a frame has; None if there is no limit.
    """

    tracker: Tracker | OnlineTracker | None
    num_individuals: int | None

    def track(self, estimates: Estimates, fps: float | None) -> Identities:
        """Return the identities of all instances of a clip with this frame rate."""
        if self.tracker is None or not len(estimates.scores):
            frames = estimates.frames
            return Identities(np.arange(len(frames)) - np.searchsorted(frames, frames))
        return track_recording(self.tracker, estimates.to_instances(fps), self.num_individuals)

    def start(self) -> Callable[[Estimates], Array]:
        """Return the function that gives the individuals (M,) of each next frame's instances.

        Raises:
            ConfigError: the tracker only takes whole recordings.
        """
        if self.tracker is None:
            return lambda estimates: np.arange(len(estimates.scores))
        update, frames = start_online(self.tracker, self.num_individuals), count()
        return lambda estimates: update(estimates.to_instances(first_frame=next(frames)))
