"""`train --rehearse`: a paper's config runs without its dataset, as it is but for the length."""

import json

import numpy as np
import pytest

import zoo
from components.data.media.video_writer import write_video
from components.datasets.simple_h36m import JOINT_NAMES
from components.diagnostics import verdict
from registry import build, load_config
from registry.errors import ConfigError
from tests.support.runs import SHORTEST, write_config
from zoo.cli import main
from zoo.training import rehearsal
from zoo.training.rehearsal import describe_speed, rehearsal_config

NO_DOWNLOAD = {"losses.perceptual.weights": "random"}


@pytest.fixture
def few_figures(monkeypatch):
    """Drawing the figures would take longer than the few steps."""
    monkeypatch.setattr(rehearsal, "SCORED_CLIPS", {"fit": 2, "test": 1})
    monkeypatch.setattr(rehearsal, "SCORED_FRAMES_PER_CLIP", 4)
    monkeypatch.setattr(rehearsal, "PRIOR_POSES", 16)
    monkeypatch.setattr(verdict, "NUM_IMAGES", verdict.MIN_IMAGES)
    monkeypatch.setattr("registry.training.trial.dry_run.NUM_CHECKED_PAIRS", 2)


@pytest.mark.parametrize(("name", "total"), [("keypointgan_h36m", 16), ("factorized_bbc", 128)])
def test_the_model_its_losses_and_its_batch_are_the_published_ones(name, total):
    cfg = load_config(name, NO_DOWNLOAD)
    short = rehearsal_config(cfg, None)
    assert (short["model"], short["losses"]) == (cfg["model"], cfg["losses"])
    assert (short["train"]["batch_size"], short["train"]["total_batch_size"]) == (16, total)
    assert short["data"]["train"]["image_size"] == 128
    for each in (short, *short.get("origins", {}).values()):
        assert each["train"]["iterations"] == 200
        assert "data/" not in json.dumps(each["data"])


def test_the_prior_has_the_joints_of_the_dataset():
    cfg = rehearsal_config(load_config("keypointgan_h36m", NO_DOWNLOAD), None)
    prior = build(cfg["data"]["prior"], "data.prior")
    poses = np.stack([xy for i in range(40) if (xy := prior.keypoints(i)) is not None])
    height = dict(zip(JOINT_NAMES, -np.median(poses[..., 1], axis=0), strict=True))
    upwards = ("right_ankle", "right_knee", "hip", "thorax", "neck", "head_top")
    assert sorted(upwards, key=height.get) == list(upwards)


def test_the_loss_keeps_its_network():
    cfg = load_config("factorized_bbc")
    assert rehearsal_config(cfg, None)["losses"] == cfg["losses"]


def test_the_time_of_the_real_run_follows_from_the_usual_step():
    records = [{"seconds_per_iteration": seconds} for seconds in (9.0, 2.16, 2.16)]
    assert (
        "400,000 steps of the real run would take 10.0 days" in describe_speed(records, 400_000)[0]
    )


@pytest.mark.slow
@pytest.mark.usefixtures("few_figures")
def test_a_metric_that_figures_cannot_serve_costs_only_the_scores(tmp_path, capsys):
    metric = {"type": "metrics/keypoint_error"}  # of three landmarks, against all joints
    cfg = load_config(write_config(tmp_path, text=SHORTEST), {"evaluate.metrics.named": metric})
    assert "evaluate" not in rehearsal.drop_impossible_scoring(rehearsal_config(cfg, None))
    assert "3 landmarks but" in capsys.readouterr().err


def test_a_config_that_needs_labels_is_refused():
    with pytest.raises(ConfigError, match="pairs of unlabelled frames"):
        rehearsal_config(load_config("named_frames"), None)


@pytest.mark.parametrize(
    ("name", "has_clip"),
    [
        pytest.param("keypointgan_h36m", False, marks=pytest.mark.slow),
        pytest.param("factorized_bbc", True, marks=pytest.mark.exhaustive),
    ],
)
@pytest.mark.usefixtures("short_summaries", "few_figures")
def test_it_runs_in_a_folder_of_its_own(name, has_clip, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    frames = np.random.default_rng(0).integers(256, size=(8, 48, 64, 3), dtype=np.uint8)
    write_video(tmp_path / "clip.mp4", list(frames), 25)
    options = ["width=4", "train.iterations=2", "train.batch_size=2"]
    if has_clip:
        options += ["image_size=96"]
    else:  # a critic of one scale takes smaller images
        options += ["image_size=32", "critic_width=4", "model.prior.critic.scales=1"]
    options += ["data.workers=0"]
    options += ["losses.perceptual.weights=random", "losses.perceptual.width=4"]
    assert not main(
        ["train", name, "--rehearse", *["clip.mp4"] * has_clip, "--cfg-options", *options]
    )
    said = capsys.readouterr().out
    assert "steps of the real run would take" in said
    assert "GB of memory" in said
    package = zoo.load(f"work_dirs/{name}_rehearsal/package").package
    scored = {row["protocol"] for row in package.evaluation["results"]}
    assert scored >= load_config(name)["evaluate"]["metrics"].keys()
    assert [each.name for each in (tmp_path / "work_dirs").glob("[!.]*")] == [f"{name}_rehearsal"]
