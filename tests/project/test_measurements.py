"""The scripts behind the README's figures, on inputs whose scores can be worked out by hand."""

import json
import shutil
from importlib import import_module

import numpy as np
import pytest
from PIL import Image

import zoo
from tests.support.paths import ROOT

LEFT_FOOT, RIGHT_FOOT = 10, 14


@pytest.fixture
def script(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "tools/docs")
    return import_module


def body_with_a_leg(num_frames):
    masks = np.zeros((num_frames, 360, 640), bool)
    masks[:, 100:200, 100:200] = True
    masks[:, 200:300, 148:152] = True
    return masks


def test_davis_and_badja_are_read_from_their_official_layouts(script, tmp_path):
    for folder in ("JPEGImages/480p/dog", "Annotations/480p/dog", "joint_annotations"):
        (tmp_path / folder).mkdir(parents=True)
    mask = np.zeros((480, 854), np.uint8)
    mask[:240, 427:] = 255
    for frame in ("00000", "00001"):
        Image.new("RGB", (854, 480), "red").save(tmp_path / f"JPEGImages/480p/dog/{frame}.jpg")
        Image.fromarray(mask).save(tmp_path / f"Annotations/480p/dog/{frame}.png")
    row = {
        "image_path": "DAVIS/JPEGImages/Full-Resolution/dog/00001.jpg",
        "joints": [[301, 1501], [0, 0]],
        "visibility": [True, False],
    }
    (tmp_path / "joint_annotations/dog.json").write_text(json.dumps([row]))

    frames, masks = script("davis").read_clip(tmp_path, "dog")
    assert frames.shape == (2, 360, 640, 3)
    assert masks[:, :180, 320:].all()
    assert masks.mean() == 0.25
    expected = np.full((2, 2, 2), np.nan)
    expected[1, 0] = (500, 100)
    np.testing.assert_allclose(script("davis").read_joints(tmp_path, "dog", 2), expected)


def test_a_mask_without_the_leg_has_a_high_iou_and_no_thin_parts(script):
    masks = body_with_a_leg(1)
    trunk = masks.copy()
    trunk[:, 200:] = False
    scores = script("davis").score_masks(trunk, masks)
    assert scores["iou"] == pytest.approx(100 * 10_000 / 10_400)
    assert scores["thin"] < 5  # the trunk's very corners count as thin


def test_landmarks_that_exchange_their_feet_reach_them_but_do_not_follow(script):
    joints = np.full((4, 37, 2), np.nan)
    joints[:, [LEFT_FOOT, RIGHT_FOOT]] = [(110, 150), (190, 150)]
    landmarks = joints[:, [LEFT_FOOT, RIGHT_FOOT]]
    landmarks[3] = landmarks[3, ::-1].copy()
    scores = script("davis").score_landmarks(landmarks, joints, body_with_a_leg(4))
    expected = {"followed": 75, "reached": 100, "carried": 200 / 3, "on-subject": 100}
    assert scores == pytest.approx(expected)


def test_a_faces_error_is_relative_to_its_eyes(script):
    labels = np.array([[(0, 0), (50, 0), (25, 20), (10, 40), (40, 40)]], float)
    found = np.add(labels, (3, 4))
    assert script("face_errors").face_errors(found, labels) == pytest.approx([10])


def test_a_record_replaces_what_was_measured_and_keeps_all_else(script, tmp_path):
    records = script("score_records")
    index = shutil.copy(records.INDEX, tmp_path / "index.json")
    expected = json.loads(index.read_bytes())
    score = records.summarize("puppets-named", [1, 2, 6], decimals=1, start=9.04)
    records.report("keypointgan-puppets", [score], record=True, index=index)

    [row] = expected["entries"]["keypointgan-puppets"]["scores"]
    row |= {"value": 3, "runs": 3, "range": [1, 6], "start": 9}
    del row["baselines"]
    assert json.loads(index.read_bytes()) == expected


def test_a_score_that_does_not_say_what_was_tuned_is_not_recorded(script, tmp_path):
    records = script("score_records")
    index = shutil.copy(records.INDEX, tmp_path / "index.json")
    with pytest.raises(SystemExit, match="tuned_on_test"):
        records.report("fomm-vox", [{"benchmark": "mafl", "value": 1}], record=True, index=index)
    assert index.read_bytes() == records.INDEX.read_bytes()
    assert all("tuned_on_test" in score for entry in zoo.list() for score in entry.scores)


def test_results_of_other_code_or_inputs_are_not_reused(script, tmp_path, monkeypatch):
    records = script("score_records")
    monkeypatch.setattr(records, "ROOT", tmp_path)
    (tmp_path / "zoo").mkdir()
    folders = []
    for code, clip in (("a = 1", "x"), ("a = 1", "x"), ("a = 2", "x"), ("a = 2", "y")):
        (tmp_path / "zoo/part.py").write_text(code)
        folders.append(records.choose_work_folder(tmp_path, clip))
    assert folders[0] == folders[1]
    assert len(set(folders)) == 3
