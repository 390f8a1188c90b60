"""Run a tracker of either protocol, and check what it returns."""

from collections.abc import Callable
from itertools import pairwise
from typing import Any

import numpy as np
from numpy.typing import NDArray

from registry.errors import ConfigError
from registry.instances import Identities, Instances


def track_recording(tracker: Any, instances: Instances, num_individuals: int | None) -> Identities:
    """Return the identities of all instances of a recording; an online tracker gets each frame.

    Raises:
        ValueError: the tracker's result breaks its protocol.
    """
    if hasattr(tracker, "track"):
        found = tracker.track(instances, num_individuals)
        if not isinstance(found, Identities):
            raise ValueError(
                f"{type(tracker).__name__}.track must return registry.instances.Identities, not "
                f"{type(found).__name__}."
            )
        individuals = _checked(tracker, found.individuals, instances, num_individuals)
        return Identities(individuals, tuple(found.possible_switches))
    update = start_online(tracker, num_individuals)
    starts = np.searchsorted(instances.frames, np.arange(instances.frames.max(initial=0) + 2))
    frames = (instances[start:stop] for start, stop in pairwise(starts))
    return Identities(np.concatenate([update(frame) for frame in frames]))


def start_online(
    tracker: Any, num_individuals: int | None
) -> Callable[[Instances], NDArray[np.int64]]:
    """Return the function that gives the individuals (M,) of each next frame's instances.

    That function raises ValueError if the tracker's result breaks its protocol.

    Raises:
        ConfigError: the tracker only takes whole recordings.
    """
    if not hasattr(tracker, "start"):
        raise ConfigError(
            f"the tracker {type(tracker).__name__} needs a whole recording: it has no method "
            "start(num_individuals). Use zoo.predict, or a model with an online tracker."
        )
    update = tracker.start(num_individuals)
    return lambda frame: _checked(tracker, update(frame), frame, num_individuals)


def _checked(
    tracker: Any, result: Any, instances: Instances, num_individuals: int | None
) -> NDArray[np.int64]:
    """Return a tracker's individuals as an array; a wrong one would overwrite another's points."""
    individuals = np.asarray(result)
    if individuals.shape != (len(instances),) or (len(instances) and individuals.dtype.kind != "i"):
        problem = f"{len(instances)} integers, not {individuals.dtype} of shape {individuals.shape}"
    elif (individuals < -1).any() or (individuals >= (num_individuals or np.inf)).any():
        last = "up" if num_individuals is None else f"to {num_individuals - 1}"
        problem = f"individuals from 0 {last}, or -1, not {np.unique(individuals).tolist()}"
    elif _has_repeats(instances.frames[individuals >= 0], individuals[individuals >= 0]):
        problem = "different individuals for the instances of one frame"
    else:
        return individuals.astype(np.int64)
    raise ValueError(f"the tracker {type(tracker).__name__} must return {problem}.")


def _has_repeats(frames: NDArray[np.int64], individuals: NDArray[Any]) -> bool:
    return len(np.unique(frames * (individuals.max(initial=0) + 1) + individuals)) < len(frames)
