"""The thresholds of prediction that earlier releases stored."""

from registry.migrations.configs import migrate_architecture, migrate_config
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
