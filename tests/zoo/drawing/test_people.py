"""The bundled factorized-people, through the commands, on generated people."""

import re
import runpy
from dataclasses import replace
from functools import cache
from pathlib import Path

import cv2
import numpy as np
import pytest
import torch

import zoo
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from registry.findings import KeypointZooWarning
from tests.support.paths import ROOT
from tests.support.shared_models import share_models
from zoo.cli import main
from zoo.drawing.animate import animate
from zoo.drawing.bodies import limits
from zoo.drawing.edit_page import EditPage
from zoo.drawing.edit_pose import Editor
from zoo.drawing.swap import swap
from zoo.tracking.people import anatomy

NAME, SIDE, MARGIN = "factorized-people", 160, 60
WRIST = 11
pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def draw_person():
    return cache(runpy.run_path(str(ROOT / "tools/zoo/preview_clips.py"))["draw_person"])


@pytest.fixture(autouse=True, scope="module")
def model():
    with share_models(NAME) as load:
        yield load(NAME)


@pytest.fixture(autouse=True)
def coarse_patterns(monkeypatch):
    monkeypatch.setattr("zoo.drawing.patterns.SEARCH_SIDE", 40)  # enough to continue a plain wall


@pytest.fixture
def photo(draw_person, tmp_path, monkeypatch):
    """A wide picture, at whose right somebody stands with raised arms."""
    monkeypatch.chdir(tmp_path)
    image = np.pad(draw_person(0, SIDE, 1)[0], ((0, 0), (MARGIN, 0), (0, 0)), "edge")
    cv2.imwrite("photo.png", image[..., ::-1])
    return image


def read(file):
    return cv2.imread(file)[..., ::-1]


def is_shirt(image):
    red, green = np.moveaxis(image[..., :2].astype(int), -1, 0)
    return red > 2 * green


def test_an_edit_that_hides_a_forearm_warns_and_a_clip_does_not(model, photo):
    picture = torch.from_numpy(photo).permute(2, 0, 1)[None] / 255
    found = model.find_subject(picture)
    xy, depths = found.xy.clone(), found.extra["depths"].clone()
    xy[0, [WRIST - 1, WRIST]] = xy[0, [anatomy.HIPS[1], anatomy.SHOULDERS[0]]]  # across the chest
    depths[:, [*anatomy.FOREARMS, *anatomy.HANDS]] = -1
    edited = replace(found, xy=xy, extra={**found.extra, "depths": depths})
    with pytest.warns(KeypointZooWarning, match="left forearm lies behind the body"):
        model.renderer(picture, found)(edited)
    driven = replace(edited, extra={**edited.extra, "scale": torch.ones(1)})
    model.renderer(picture, found)(driven)  # a warning would fail the test


def test_a_moved_wrist_changes_its_arm_and_keeps_all_other_pixels(photo):
    assert main(["edit", NAME, "photo.png", "--move", "left_wrist:15,-35", "--out", "a.png"]) == 0
    rows, columns = np.nonzero((read("a.png") != photo).any(axis=-1))
    assert 100 < len(rows) < 0.1 * photo[..., 0].size
    assert columns.min() > MARGIN + SIDE / 2 - 10


def test_all_layers_stand_side_by_side(photo):
    assert main(["edit", NAME, "photo.png", "--layer", "all", "--out", "all.png"]) == 0
    padded = np.pad(read("all.png")[-SIDE:], ((0, 0), (0, 4), (0, 0)))
    given, points, mask, foreground, background, render = (
        panel[:, :-4] for panel in np.split(padded, 6, axis=1)
    )
    assert np.array_equal(given, photo)
    assert np.array_equal(render, photo)
    assert not np.array_equal(points, photo)
    assert mask[is_shirt(photo)].mean() > 230 > 5 * mask.mean()
    assert is_shirt(foreground)[is_shirt(photo)].mean() > 0.9
    assert is_shirt(background).sum() < 0.02 * is_shirt(photo).sum()


@pytest.mark.exhaustive
def test_a_person_keeps_their_place_in_a_clip_that_begins_empty(photo, draw_person, model):
    clip = draw_person(3, 2 * SIDE)[[12, 12]]  # larger, and with hanging arms
    write_video("clip.mp4", [np.full_like(clip[0], 200)] * 4 + [*clip], 10)
    with pytest.warns(KeypointZooWarning, match="no person is found in some frames"):
        animate(NAME, "photo.png", "clip.mp4", "moved.mp4")
    frames = list(VideoReader("moved.mp4"))
    assert len(frames) == 6
    before, after = (zoo.predict(model, image).xy[0, 0] for image in (photo, frames[-1]))
    assert np.abs(after - before)[[2, 3, 12]].max() < 6
    assert before[WRIST, 1] < after[12, 1] < after[WRIST, 1]


def test_corrected_poses_drive_a_cut_out_that_stays_transparent(photo, model):
    tracks = zoo.predict(model, [photo] * 3, fps=10)
    elbow = tracks.xy[2, 0, WRIST - 1]
    tracks.xy[2, 0, WRIST] = np.add(elbow, (0, 20))  # the forearm hangs down
    tracks.save("poses.npz")
    opacity = np.where(zoo.predict(model, photo, masks=True).masks[0][0], 255, 0).astype(np.uint8)
    cv2.imwrite("cut.png", np.dstack((photo[..., ::-1], opacity)))
    first, _, last = np.asarray(zoo.animate(model, "cut.png", "poses.npz"))[..., 3]
    assert ((first > 127) != (opacity > 127)).sum() < 0.25 * (opacity > 127).sum()
    x, y = np.rint(np.add(elbow, (0, 14))).astype(int)
    assert last[y, x - 4 : x + 5].max() > 200 > 50 > first[y, x - 4 : x + 5].max()
    assert not last[:, : MARGIN // 2].any()
    assert main(["edit", NAME, "cut.png", "--layer", "all", "--out", "all.png"]) == 0
    assert (last[opacity > 127] < 127).sum() < 0.15 * (opacity > 127).sum()
    floats = np.dstack((photo, opacity)) / 255
    behind = np.asarray(zoo.edit(model, floats, layer="background"))[..., 3]
    assert (behind > 127).sum() < 0.25 * (opacity > 127).sum()


def test_inputs_without_a_person_are_refused(photo, capsys):
    cv2.imwrite("wall.png", wall := np.full_like(photo, 200))
    write_video("wall.mp4", [wall] * 2, 10)
    assert main(["swap", NAME, "photo.png", "wall.png", "--out", "out.png"])
    assert "no person is found in 'wall.png'" in capsys.readouterr().err
    assert main(["animate", NAME, "photo.png", "wall.mp4", "--out", "out.mp4"])
    assert "no person is found in 'wall.mp4'" in capsys.readouterr().err


def test_messages_name_the_joints_and_the_pictures(photo, capsys, monkeypatch):
    cv2.imwrite("other.png", photo[:, ::-1, ::-1])
    monkeypatch.setattr(limits, "MAX_TURN_DEG", 0.01)
    with pytest.warns(KeypointZooWarning) as caught:
        swap(NAME, ["photo.png", "other.png"], "out.png")
    assert str(caught[-1].message).startswith("'other.png' in the pose of 'photo.png': the pose is")
    box = f"{MARGIN},0,{SIDE},{SIDE}"
    assert main(["edit", NAME, "photo.png", f"--box={box}", "--out", "out.png"]) == 0
    assert re.search(rf"^{WRIST}: .*  left_wrist$", capsys.readouterr().out, re.MULTILINE)
    assert main(["export", NAME, "--part", "renderer", "--format", "onnx", "--out", "out.onnx"])
    assert "Draw from Python" in capsys.readouterr().err


def test_legs_beyond_the_picture_are_left_out_and_the_mask_is_written(photo, draw_person, model):
    image = draw_person(0, SIDE, 1, upper_body=True)[0]
    tracks = zoo.predict(model, image, masks=True)
    assert np.isnan(tracks.xy[0, 0, [0, 1, 4, 5]]).all()
    assert np.isfinite(tracks.xy[0, 0, 6:]).all()
    assert tracks.masks[0][0][is_shirt(image)].mean() > 0.95
    cv2.imwrite("upper.png", image[..., ::-1])
    names = EditPage(Editor(NAME, ["upper.png"])).handle_request("/frame/0", None)["names"]
    assert (names[1], names[WRIST]) == (None, "left_wrist")


def test_half_precision_takes_a_plain_tensor(photo, model):
    image = torch.from_numpy(photo).movedim(-1, 0)[None] / 255
    poses = [each.find_subject(image).xy for each in (model, zoo.load(NAME, dtype=torch.bfloat16))]
    assert (poses[0] - poses[1]).abs().max() < 0.05


def test_the_index_gives_a_finder_to_a_package_that_records_none():
    assert "finder" not in zoo.info("keypointgan-upper-body").config["preprocess"]
    assert zoo.load("keypointgan-upper-body").preprocess.finder == {"type": "detectors/tracked"}


def test_the_stage_of_a_large_picture_shows_what_the_whole_would(photo, model, monkeypatch):
    tracks = zoo.predict(model, [photo] * 2, fps=10)
    tracks.xy[1, 0, WRIST] = np.add(tracks.xy[1, 0, WRIST - 1], (0, 20))
    wide = cv2.copyMakeBorder(photo, 0, 0, 30, 200, cv2.BORDER_REPLICATE)
    whole = np.asarray(zoo.animate(model, wide, tracks)).astype(int)
    monkeypatch.setattr("zoo.drawing.people.MAX_WHOLE_PIXELS", 0)
    staged = np.asarray(zoo.animate(model, wide, tracks))
    assert 0 < np.abs(staged - whole).mean() < 0.3 * np.abs(whole[1] - whole[0]).mean()


def test_an_edited_table_drives_with_the_clip_of_its_record(photo, capsys):
    write_video("clip.mp4", [photo] * 3, 7)
    assert main(["predict", NAME, "clip.mp4", "--out", "poses"]) == 0
    assert zoo.animate(NAME, photo, "poses/clip_landmarks.csv").fps == 7
    Path("clip.mp4").unlink()
    assert zoo.animate(NAME, photo, "poses/clip_landmarks.csv").fps == 7
    assert "clip.mp4' has been moved or changed" in capsys.readouterr().err
    with pytest.raises(ValueError, match="Name the image to animate first"):
        zoo.animate(NAME, "poses/clip_landmarks.csv", photo)
