"""What prediction reads of a model: its declared attributes and its thresholds."""

import copy
import json
from dataclasses import dataclass

import numpy as np
import pytest
from torch import nn

import registry
import zoo
from components.datasets.rodents import Rodents
from registry.instances import Detections, Identities
from registry.thresholds import PredictThresholds
from tests.support.cases import for_each
from tests.support.tiny.colour_animals import SIDE, draw, make_model, truth

POSE = [(128, 70), (100, 70)]


def centre_of_green(frame):
    return np.argwhere(frame[..., 1] > 127).mean(axis=0)[::-1]


class Minimal(nn.Module):
    """A detector with none of the optional attributes."""

    def find_instances(self, frames, min_score, zoom):
        centers = np.array([[centre_of_green(frame)] for frame in frames], np.float32)
        return [Detections(center, np.full(1, SIDE), np.ones(1)) for center in centers]


def test_a_detector_needs_only_one_method():
    model, frame = make_model(min_mean_score=0.1), draw([POSE])
    model.instance_detector = Minimal()
    np.testing.assert_allclose(zoo.predict(model, [frame] * 3, fps=25).xy[:, 0], [POSE] * 3, atol=1)
    model = copy.deepcopy(model)
    np.testing.assert_allclose(zoo.predict(model, frame).xy[0, 0], POSE, atol=1)


def test_a_pipeline_does_not_fit_in_place_of_a_detector():
    parts = {
        "encoder": {"type": "encoders/light_unet", "num_landmarks": 2, "width": 4, "levels": 2},
        "bottleneck": {"type": "bottlenecks/median"},
    }
    pipeline = {"type": "pipelines/detector", **parts}
    with pytest.raises(registry.ConfigError, match="detectors"):
        registry.build({"type": "pipelines/ensemble", **parts, "instance_detector": pipeline})


def test_a_tracker_needs_no_optional_attribute():
    @dataclass(frozen=True, slots=True)
    class ByLane:
        def track(self, instances, num_individuals):
            return Identities((instances.xy[:, 0, 1] > 70).astype(int))

    model = make_model()
    model.tracker = ByLane()
    tracks = zoo.predict(model, [draw(poses) for poses in truth()[:4]], fps=25)
    np.testing.assert_allclose(tracks.xy, truth()[:4], atol=2)


@pytest.mark.slow
def test_thresholds_change_the_result_and_are_stored_with_a_model(tmp_path):
    frame = Rodents(body_length=(0.3, 0.3), animals=(1, 1), coat="black", floor="plain").image(0)
    assert np.isfinite(zoo.predict("named-rodent-v2", frame).xy).any()
    strict = zoo.load("named-rodent-v2", overrides={"predict_thresholds.min_instance_score": 1.0})
    zoo.save(strict, tmp_path / "strict", name="strict", license="mit")
    assert np.isnan(zoo.predict(tmp_path / "strict", frame).xy).all()
    config = json.loads((tmp_path / "strict/config.json").read_text("utf-8"))
    stored = config["architecture"]["args"]["predict_thresholds"]
    assert (stored["min_instance_score"], stored["max_shift"]) == (1.0, 0.3)


@for_each(
    ("values", "message"),
    [
        ({"max_shif": 1}, "Did you mean 'max_shift'"),
        ({"check_interval": 8}, "no longer exists. Leave it out"),
        ({"clear_keypoint_score": 2.0}, "from 0 to 1, or None"),
        ({"chunk_frames": 0}, "whole number from 1"),
        ({"detection_interval": 2.5}, "whole number"),
        ({"min_instance_score": float("nan")}, "number from 0"),
        ({"clear_zoom_score": 1000}, "from 0 to 1, or None"),
        ({"min_presence": None}, "not None"),
        ({"zooms": [0]}, "list of at most"),
        ({"max_shift": "far"}, "not 'far'"),
    ],
)
def test_a_wrong_threshold_is_refused(values, message):
    with pytest.raises(ValueError, match=message):
        PredictThresholds.from_mapping(values)
