"""A config on the user's frames: no score on other frames, and no option for a view from above."""

import json

import cv2
import numpy as np
import pytest

import zoo
from registry import load_config
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets
from registry.errors import ConfigError
from registry.migrations.training_state import keep_rotation
from registry.training.job_builder import build_job
from registry.training.resume_checks import config_difference

TURNING_CONFIGS = [
    "factorized_video",
    "factorized_video_warp",
    "discovery_frames",
    "discovery_pose",
]


def write_recording(folder, angles):
    """Write frames of an ellipse with these directions, and its masks into ``masks``."""
    masks = folder.parent / "masks"
    for each in folder, masks:
        each.mkdir(parents=True, exist_ok=True)
    for t, angle in enumerate(angles):
        mask = np.zeros((96, 96), np.uint8)
        cv2.ellipse(mask, (40 + t // 3, 48), (18, 7), float(angle), 0, 360, (255,), cv2.FILLED)
        cv2.imwrite(str(folder / f"{t:03}.png"), 200 - mask // 2)
        cv2.imwrite(str(masks / f"{t:03}.png"), mask)
    return folder


@pytest.fixture(scope="module")
def sets(tmp_path_factory):
    views = {"above": np.linspace(0, 360, 36), "side": np.linspace(-15, 15, 36)}
    prepared = {}
    for view, angles in views.items():
        folder = tmp_path_factory.mktemp(view)
        frames = write_recording(folder / "frames", angles)
        prepared[view] = zoo.prepare(frames, folder / "set", masks=folder / "masks", size=32)
    return prepared


def list_rotations(cfg):
    warps = [v for t in cfg["data"]["transforms"] for k, v in t.items() if k.endswith("_warp")]
    return {warp["rotation"] for warp in warps}


@pytest.mark.parametrize("config", TURNING_CONFIGS)
def test_a_view_from_above_is_rotated_in_all_directions(config, sets):
    assert list_rotations(load_config(config, data=sets["above"])) == {180}
    assert max(list_rotations(load_config(config, data=sets["side"]))) <= 15


def test_photographs_of_many_poses_are_no_view_from_above(tmp_path):
    frames = write_recording(tmp_path / "frames", np.linspace(0, 360, 36))
    for file in [*frames.iterdir(), *(tmp_path / "masks").iterdir()]:  # each gets its own size
        cv2.imwrite(str(file), cv2.imread(str(file))[:, : 96 - int(file.stem) % 7])
    photos = zoo.prepare(frames, tmp_path / "set", masks=tmp_path / "masks", size=32)
    assert list_rotations(load_config("discovery_pose", data=photos)) == {15}


@pytest.mark.parametrize("config", ["forecast_video", "unpaired_frames"])
def test_a_first_stage_is_rotated_as_it_would_be_by_itself(config, sets):
    [(name, stage)] = load_config(config, data=sets["above"])["origins"].items()
    assert list_rotations(stage) == {180}
    assert config_difference(stage, load_config(name, data=sets["above"]), whole_run=True) is None
    own = load_config(config, {f"origins.{name}.rotation": 5}, data=sets["above"])
    assert list_rotations(own["origins"][name]) == {5}


def test_another_rotation_is_not_dropped_when_a_run_resumes(sets):
    stored = load_config("factorized_video", data=sets["above"])
    asked = load_config("factorized_video", {"rotation": 15}, data=sets["above"])
    resumed = {**stored, "rotation": 15, "data": asked["data"]}
    assert list_rotations(keep_rotation(resumed, {"config": json.dumps(stored)})) == {15}


def test_a_rotation_of_the_user_stays(sets, tmp_path):
    cfg = load_config("factorized_video", {"rotation": 10.0}, data=sets["above"])
    assert list_rotations(cfg) == {10}
    for text, expected in ("rotation = 10.0", 10), ("width = 8", 180):
        child = tmp_path / f"child{expected}.py"
        child.write_text(f'_base_ = "factorized_video"\n{text}')
        assert list_rotations(load_config(child, data=sets["above"])) == {expected}


@pytest.mark.slow
@pytest.mark.usefixtures("short_summaries", "short_verdicts")
def test_a_run_that_began_with_the_default_rotation_resumes_with_it(sets, tmp_path):
    options = {"width": 4, "train.batch_size": 2, "train.iterations": 1, "train.amp": False}
    options |= {"image_size": 32, "train.panels_every": 0, "train.measure_images": False}
    arguments = {"data": sets["above"], "work_dir": tmp_path}
    zoo.train("factorized_video", options={**options, "rotation": 10.0}, **arguments)
    options["train.iterations"] = 2
    zoo.train("factorized_video", options=options, resume=True, **arguments)
    stored = json.loads((tmp_path / "config.json").read_text())
    assert (stored["train"]["iterations"], list_rotations(stored)) == (2, {10})
    # The steps use the same rotation, also if the caller passes a config with today's default.
    cfg = load_config("factorized_video", options, data=sets["above"])
    job = build_job(cfg, tmp_path, tmp_path / "last.pth")
    assert list_rotations({"data": {"transforms": job.data.transforms}}) == {10}


def list_scored_splits(cfg):
    datasets = LazyDatasets(parse_section(cfg, "data"))
    return [split for split in ("fit", "test") if not datasets.absence(split)]


@pytest.fixture
def folders(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in "cats", "data/video", "data/labelled", "data/other_labelled":
        (tmp_path / name).mkdir(parents=True)


@pytest.mark.usefixtures("folders")
@pytest.mark.parametrize("config", ["factorized_photos", "discovery_pose", "named_frames"])
def test_other_training_data_are_not_scored_on_the_default_folder(config):
    assert list_scored_splits(load_config(config)) == ["fit", "test"]
    assert not list_scored_splits(load_config(config, data="cats"))
    assert not list_scored_splits(load_config(config, {"data.train.root": "cats"}))


@pytest.mark.usefixtures("folders")
def test_labels_count_if_they_are_named_with_the_training_data(tmp_path):
    named = {"data.fit.root": "data/labelled", "data.test.root": "data/labelled"}
    assert list_scored_splits(load_config("imm_video", named, data="cats")) == ["fit", "test"]
    unmoved = load_config("imm_video", data=tmp_path / "data/video")
    assert list_scored_splits(unmoved) == ["fit", "test"]

    child = tmp_path / "child.py"
    child.write_text('_base_ = "imm_video"\ndata = dict(train=dict(root="cats"))')
    assert not list_scored_splits(load_config(child))
    assert list_scored_splits(load_config(child, named)) == ["fit", "test"]
    splits = 'train=dict(root="cats"), fit=dict(half=None), test=dict(root="data/labelled")'
    (other := tmp_path / "other.py").write_text(f'_base_ = "imm_video"\ndata = dict({splits})')
    assert list_scored_splits(load_config(other)) == ["test"]
    assert not list_scored_splits(load_config(other, data="data/video"))


@pytest.mark.usefixtures("folders")
def test_the_overrides_of_a_published_run_leave_its_scores_optional():
    overrides = {"data.fit.root": None, "data.test.root": None}
    assert not list_scored_splits(load_config("factorized_video", overrides))


def test_a_second_recording_joins_a_default_set_only_on_request(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    mouse, cat, dog = (write_recording(tmp_path / name, range(3)) for name in ("a", "b", "c"))
    whole = {"options": {"autocrop": False}, "size": 16}
    assert zoo.prepare(mouse, **whole).clips == 1
    with pytest.raises(ConfigError, match="already holds"):
        zoo.prepare(cat, **whole)
    assert zoo.prepare("a", **whole).clips == 1
    assert zoo.prepare([mouse, cat], **whole).clips == 2
    assert zoo.prepare(cat, **whole).new == 0
    assert zoo.prepare(dog, "data/video", **whole).clips == 3
