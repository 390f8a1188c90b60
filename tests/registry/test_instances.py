"""Matching, the two protocols of trackers, and what ``registry.check`` finds in plugins."""

from itertools import permutations

import numpy as np
import pytest
from torch import nn

import registry
from registry.assignment import match
from registry.errors import ConfigError
from registry.instances import Detections, Identities, Instances
from registry.tracking import start_online, track_recording

INSTANCES = Instances(
    [1, 1, 3], [[[0, 500]], [[0, 0]], [[0, 500]]], np.ones((3, 1)), np.full(3, 10)
)


def test_matching_costs_as_little_as_the_best_permutation():
    rng = np.random.default_rng(0)
    for shape in (0, 2), (1, 1), (1, 4), (4, 1), (3, 4), (4, 3), (4, 4):
        costs = rng.random(shape)
        padded = np.full((4, 4), 0.4)
        padded[: shape[0], : shape[1]] = costs.clip(max=0.4)
        least = min(padded[range(4), order].sum() for order in permutations(range(4)))
        rows, columns = match(costs, 0.4)
        assert (costs[rows, columns] < 0.4).all()
        assert costs[rows, columns].sum() + 0.4 * (4 - len(rows)) == pytest.approx(least)
        assert len(match(costs)[0]) == min(shape)


class Lanes:
    """An online tracker.

    Shapes:
        M instances -> (M,)
    """

    def __init__(self, *, width: float = 300.0):
        self.width, self.sizes = width, []

    def start(self, num_individuals):
        def update(frame):
            self.sizes.append(len(frame))
            return [int(y // self.width) for y in frame.xy[:, 0, 1]]

        return update


class Fixed:
    def __init__(self, result):
        self.result = result

    def track(self, instances, num_individuals):
        return self.result


class Square(nn.Module):
    """A detector without parameters.

    Shapes:
        frames -> Detections
    """

    def __init__(self, *, scores: tuple[float, float] = (0.9, 0.6)):
        super().__init__()
        self.scores = scores

    def find_instances(self, frames, min_score, zoom):
        return [Detections([[5, 5], [9, 9]], [4, 4], self.scores) for _ in frames]


def test_an_online_tracker_gets_every_frame_of_a_recording():
    tracker = Lanes()
    assert track_recording(tracker, INSTANCES, None).individuals.tolist() == [1, 0, 1]
    assert tracker.sizes == [0, 2, 0, 1]


def test_a_tracker_of_whole_recordings_is_refused_online():
    with pytest.raises(ConfigError, match="Fixed needs a whole recording"):
        start_online(Fixed(None), 2)


def test_results_that_break_the_protocol_are_refused():
    for result, message in [
        ([0, 1, 0], "Identities, not list"),
        (Identities([0, 1]), "3 integers"),
        (Identities([0.0, 1.0, 0.0]), "3 integers"),
        (Identities([0, 2, 0]), "from 0 to 1, or -1"),
        (Identities([1, 1, 0]), "different individuals"),
    ]:
        with pytest.raises(ValueError, match=message):
            track_recording(Fixed(result), INSTANCES, 2)


def test_check_runs_detectors_and_trackers(monkeypatch):
    for name, cls in {"trackers/test/lanes": Lanes, "detectors/test/square": Square}.items():
        role = registry.ROLES[name.split("/")[0]]
        monkeypatch.setitem(role.module_dict, name, cls)  # undone at the end
        role.register_module(name, force=True)(cls)
    assert registry.check("trackers/test/lanes").checks == ("form", "start")
    assert registry.check("trackers/pose_motion").checks == ("form", "track", "start")
    assert "find_instances" in registry.check("detectors/test/square").checks
    with pytest.raises(AssertionError, match=r"start: .* different individuals"):
        registry.check("trackers/test/lanes", width=1e4)
    with pytest.raises(AssertionError, match="highest score must come first"):
        registry.check("detectors/test/square", scores=(0.6, 0.9))
    with pytest.raises(AssertionError, match=r"from min_score=0\.5"):
        registry.check("detectors/test/square", scores=(0.9, 0.1))
