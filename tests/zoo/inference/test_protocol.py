"""What prediction reads of a model: its declared attributes, its thresholds, and older parts."""

import copy
import hashlib
import json
from dataclasses import asdict, dataclass

import numpy as np
import pytest
from torch import nn

import registry
import zoo
from components.datasets.rodents import Rodents
from components.detectors.centernet import CenterNet
from components.pipelines.ensemble import Ensemble
from registry.contract import Outputs
from registry.instances import Detections, Identities
from registry.thresholds import PredictThresholds
from tests.support.cases import for_each
from tests.support.tiny.colour_animals import SIDE, draw, make_model, truth
from zoo.inference.chain.pose import PoseEstimator, video_options
from zoo.models.model import Model

POSE = [(128, 70), (100, 70)]


def centre_of_green(frame):
    return np.argwhere(frame[..., 1] > 127).mean(axis=0)[::-1]


class Minimal(nn.Module):
    """A detector with none of the optional attributes."""

    def find_instances(self, frames, min_score, zoom):
        centers = np.array([[centre_of_green(frame)] for frame in frames], np.float32)
        return [Detections(center, np.full(1, SIDE), np.ones(1)) for center in centers]


class Released(nn.Module):
    """A detector as it was in 0.3.0: a pipeline."""

    task, fills, single = "object-detection", frozenset(), True

    def forward(self, batch):
        return Outputs()

    def parameter_groups(self):
        return {}

    def detect(self, frame, min_score, zoom=1.0):
        return np.array([[*centre_of_green(frame), SIDE, 1]], np.float32)


class ReleasedSubclass(CenterNet):
    def detect(self, frame, min_score, zoom=1.0):
        return Released().detect(frame, min_score, zoom)


@for_each("detector", [Minimal(), Released(), ReleasedSubclass(encoder=nn.Identity(), single=True)])
def test_a_detector_needs_only_one_method(detector):
    model, frame = make_model(min_mean_score=0.1), draw([POSE])
    model.instance_detector = detector
    np.testing.assert_allclose(zoo.predict(model, [frame] * 3, fps=25).xy[:, 0], [POSE] * 3, atol=1)
    model = copy.deepcopy(model)
    np.testing.assert_allclose(zoo.predict(model, frame).xy[0, 0], POSE, atol=1)


def test_only_a_pipeline_that_detects_fits_in_place_of_a_detector(monkeypatch):
    monkeypatch.setitem(registry.PIPELINES.module_dict, "pipelines/acme/released", Released)
    parts = {
        "encoder": {"type": "encoders/light_unet", "num_landmarks": 2, "width": 4, "levels": 2},
        "bottleneck": {"type": "bottlenecks/median"},
    }
    node = {"type": "pipelines/ensemble", **parts}
    built = registry.build({**node, "instance_detector": {"type": "pipelines/acme/released"}})
    assert isinstance(built.instance_detector, Released)
    with pytest.raises(registry.ConfigError, match="must be one of detectors"):
        registry.build({**node, "instance_detector": {"type": "pipelines/detector", **parts}})


def test_a_tracker_needs_no_optional_attribute():
    @dataclass(frozen=True, slots=True)
    class ByLane:
        def track(self, instances, num_individuals):
            return Identities((instances.xy[:, 0, 1] > 70).astype(int))

    model = make_model()
    model.tracker = ByLane()
    tracks = zoo.predict(model, [draw(poses) for poses in truth()[:4]], fps=25)
    np.testing.assert_allclose(tracks.xy, truth()[:4], atol=2)


def test_a_pipeline_that_declares_no_options_gets_those_of_its_signature():
    class Guided(Ensemble):
        def predict(self, images, guides=None):
            return super().predict(images, guides=guides)

    template = make_model()
    pipeline = Guided(encoder=template.encoder, bottleneck=template.bottleneck)
    about = {key: getattr(template, key) for key in ("entry", "keypoints", "preprocess")}
    model = Model.from_pipeline(pipeline, **about)
    assert PoseEstimator(model).takes_guides
    assert (video_options(model), video_options(template)) == ({}, {"tta_skip_confidence": 0.8})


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


def test_the_defaults_stay_those_of_the_models_that_store_none():
    # A new threshold may be left out here, if its default does what was done before it.
    # The presence of an animal is the exception: an empty arena got one before.
    added = {"min_presence", "max_faint_frames", "fallback_score_ratio", "max_worse_zooms"}
    added |= {"same_crop_distance", "bilinear_crops", "clear_keypoint_score", "scenery_tolerance"}
    added |= {"tta_rotation_step", "own_zoom_score_ratio", "zoom_frame_interval"}
    added |= {"min_relative_score", "clear_zoom_score", "min_keypoint_score"}
    added |= {"flow_interval", "flow_side", "max_flow_error", "max_flow_misses"}
    text = json.dumps({k: v for k, v in asdict(PredictThresholds()).items() if k not in added})
    assert hashlib.sha256(text.encode()).hexdigest()[:16] == "aeac4a7ea2136120"


@for_each(
    ("values", "message"),
    [
        ({"max_shif": 1}, "Did you mean 'max_shift'"),
        ({"chunk_frames": 0}, "whole number from 1"),
        ({"detection_interval": 2.5}, "whole number"),
        ({"min_instance_score": float("nan")}, "number from 0"),
        ({"zooms": [0]}, "list of at most"),
        ({"max_shift": "far"}, "not 'far'"),
    ],
)
def test_a_wrong_threshold_is_refused(values, message):
    with pytest.raises(ValueError, match=message):
        PredictThresholds.from_mapping(values)
