"""The thresholds of prediction that earlier releases stored."""

import json

from registry.io import checkpoint
from registry.migrations.configs import migrate_architecture, migrate_config
from registry.migrations.thresholds import migrate_threshold_overrides
from registry.thresholds import PredictThresholds


def read_from_package(stored):
    architecture = {"type": "pipelines/ensemble", "args": {"predict_thresholds": stored}}
    return migrate_architecture(architecture)["args"]["predict_thresholds"]


def test_a_score_above_one_is_read_as_off():
    stored = {"clear_zoom_score": 1000.0, "clear_keypoint_score": 0.85, "min_step_px": 2.0}
    expected = {"clear_zoom_score": None, "clear_keypoint_score": 0.85, "min_step_px": 2.0}
    assert read_from_package(stored) == expected
    assert PredictThresholds.from_mapping(expected).clear_zoom_score is None


def test_the_teacher_of_a_stored_run_is_migrated_too():
    teacher = {"type": "pipelines/ensemble", "predict_thresholds": {"clear_zoom_score": 1000}}
    model = migrate_config({"model": {"teacher": teacher}})["model"]
    assert model["teacher"]["predict_thresholds"] == {"clear_zoom_score": None}


def test_a_deleted_threshold_is_dropped_but_an_unknown_one_stays_to_be_reported():
    stored = {"check_interval": 16, "max_shift": 0.2, "max_shif": 0.1}
    assert read_from_package(stored) == {"max_shift": 0.2, "max_shif": 0.1}


def test_the_recorded_overrides_of_a_package_are_migrated_in_every_spelling():
    stored = {
        "model": {"predict_thresholds": {"check_interval": 16, "max_shift": 0.2}},
        "model.predict_thresholds": {"check_interval": 16},
        "model.predict_thresholds.check_interval": 16,
        "model.predict_thresholds.clear_zoom_score": 1000,
        "train.check_interval": 4,
    }
    assert migrate_threshold_overrides(stored) == {
        "model": {"predict_thresholds": {"max_shift": 0.2}},
        "model.predict_thresholds": {},
        "model.predict_thresholds.clear_zoom_score": None,
        "train.check_interval": 4,
    }


def test_a_checkpoint_of_the_last_release_with_the_deleted_threshold_opens(tmp_path, monkeypatch):
    model = {"type": "pipelines/ensemble", "predict_thresholds": {"check_interval": 16}}
    monkeypatch.setattr(checkpoint, "RELEASE", "0.11.0")
    checkpoint.save({"model": {}, "config": json.dumps({"model": model})}, tmp_path / "last.pth")
    stored = json.loads(checkpoint.load(tmp_path / "last.pth")["config"])
    assert stored["model"]["predict_thresholds"] == {}
