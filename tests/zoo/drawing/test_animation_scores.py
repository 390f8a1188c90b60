"""An animation against its clip, with a judge of mice, which needs no download."""

import json

import cv2
import numpy as np
import pytest
import torch

import registry
import zoo
from components.data.synthetic.rodents.scenes import Scene
from registry.contract import Batch, Outputs
from registry.errors import ConfigError
from tests.support.paths import ROOT
from zoo.cli import main
from zoo.tracking.evaluation.judge import Judge

JUDGE, SIDE, STEP = "named-rodent-v2", 128, 6


def write_folder(folder, frames):
    folder.mkdir()
    for t, frame in enumerate(frames):
        cv2.imwrite(str(folder / f"{t}.png"), frame[..., ::-1])


@pytest.fixture(scope="module")
def mouse():
    scene = Scene((7, 0), (SIDE, SIDE), 1, (44, 44), (1, 1), [3], "black", "plain")
    return scene.render(0).image


@pytest.fixture(autouse=True, scope="module")
def shared_judgements():
    """Let each judge search a picture once, since most tests show it the same three."""
    predict, found = Judge._predict, {}

    def predict_once(judge, image):
        if (key := (judge._ref, image.shape, image.tobytes())) not in found:
            found[key] = predict(judge, image)
        return found[key]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Judge, "_predict", predict_once)
        yield


@pytest.fixture
def clip(mouse, tmp_path, monkeypatch):
    """Two frames, in which the mouse is one and two steps to the right of the picture's."""
    monkeypatch.chdir(tmp_path)
    frames = np.stack([np.roll(mouse, STEP * t, axis=1) for t in (1, 2)])
    write_folder(tmp_path / "clip", frames)
    cv2.imwrite("picture.png", mouse[..., ::-1])
    return frames


@pytest.mark.slow
def test_each_score_stands_beside_that_of_the_unmoved_picture(clip, mouse, tmp_path, capsys):
    write_folder(tmp_path / "result", result := [clip[0], np.full_like(mouse, mouse[0, 0])])
    words = ["evaluate", "result", "--clip", "clip", "--picture", "picture.png", "--judge", JUDGE]
    assert main([*words, "--json", "scores.json"]) == 0
    l1, akd, mkr = (
        (row["value"], row["baselines"]["unmoved picture"])
        for row in json.loads((tmp_path / "scores.json").read_text())
    )
    assert l1 == pytest.approx(
        [np.abs(clip / 255 - np.divide(x, 255)).mean() for x in (result, mouse)]
    )
    # The empty frame counts a quarter of the height, and a step half, as the mean of x and y.
    assert akd == pytest.approx((SIDE / 4 / 2, 1.5 * STEP / 2), abs=1)
    assert mkr == pytest.approx((0.5, 0), abs=0.06)
    text = capsys.readouterr().out
    assert JUDGE in text
    assert "AED and FID are unavailable" in text


def test_mistakes_are_named_before_anything_is_judged(clip, tmp_path, capsys):
    write_folder(tmp_path / "short", clip[:1])
    write_folder(tmp_path / "narrow", [frame[:, ::2] for frame in clip])
    (tmp_path / "moved.mp4").touch()
    for words, message in (
        ("narrow --clip clip", "so they cannot be compared"),
        ("short --clip clip", "'short' has 1 frame, but 'clip' has 2"),
        ("moved.mp4", "give the clip that it should equal"),
        ("named-person-v2 --clip clip", "give the file that animate has written"),
        ("short --clip clip --data x", "--clip takes an animation"),
    ):
        assert main(["evaluate", *words.split()])
        assert message in capsys.readouterr().err


@pytest.mark.slow
def test_a_judge_needs_named_points_and_a_subject(clip, tmp_path):
    with pytest.raises(ConfigError, match="its landmarks have no names"):
        zoo.evaluate("clip", clip="clip", judge="factorized-puppets")
    write_folder(tmp_path / "empty", np.full_like(clip[:1], 200))
    with pytest.raises(ValueError, match=f"{JUDGE} finds no point in 'empty'"):
        zoo.evaluate("empty", clip="empty", judge=JUDGE)


@pytest.mark.slow
def test_a_config_names_its_judge(clip):
    node = {"type": "metrics/keypoint_distance", "judge": JUDGE}
    metric = registry.build(node, "evaluate.metrics.akd", "metrics")
    drawn, true = torch.from_numpy(clip).movedim(-1, 1).split(1)
    metric.update(Outputs(render=drawn / 255), Batch(target=true / 255))
    row = metric.compute()
    assert row["extra"]["Euclidean"] == pytest.approx(STEP, abs=1)
    assert JUDGE in row["unit"]


def test_a_judge_without_its_backbone_ends_the_scoring(monkeypatch):
    def load(ref, device):
        raise FileNotFoundError("the backbone is not in the cache")

    monkeypatch.setattr("zoo.tracking.evaluation.judge.load", load)
    node = registry.load_config("fomm_vox_flow")["evaluate"]["metrics"]["akd"]
    metric, images = registry.build(node, "evaluate.metrics.akd", "metrics"), torch.ones(2, 3, 8, 8)
    with pytest.raises(FileNotFoundError, match="not in the cache"):
        metric.update(Outputs(render=images), Batch(target=images))


def test_the_detector_of_a_child_config_replaces_the_inherited_judge(tmp_path):
    child = tmp_path / "child.py"
    child.write_text(
        f"_base_ = {str(ROOT / 'configs/fomm_vox.py')!r}\n"
        "evaluate = dict(metrics=dict(akd=dict(detector=dict(type='bottlenecks/peak'))))\n"
    )
    node = registry.load_config(child)["evaluate"]["metrics"]["akd"]
    metric = registry.build(node, "evaluate.metrics.akd", "metrics")
    assert isinstance(metric.detector, registry.BOTTLENECKS.get("bottlenecks/peak"))


@pytest.mark.slow
def test_a_judge_that_finds_nothing_says_so(capsys):
    node = {"type": "metrics/keypoint_distance", "judge": JUDGE}
    metric, images = registry.build(node, "akd", "metrics"), torch.ones(1, 3, SIDE, SIDE)
    metric.update(Outputs(render=images), Batch(target=images))
    assert np.isnan(metric.compute()["value"])
    assert "evaluate.metrics.akd=None" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.parametrize("is_frame", [True, False])
def test_a_picture_that_is_no_frame_of_the_clip_is_doubted(clip, is_frame):
    cv2.imwrite("other.jpg", clip[1, ..., ::-1] if is_frame else 255 - clip[1])
    rows = zoo.evaluate("clip", clip="clip", picture="other.jpg", judge=JUDGE)
    assert ("is no frame of 'clip'" in str(rows[0]["warnings"])) is not is_frame
