"""Labelling: suggested points, the choice of frames, and a project whose points change."""

import csv
import json
import shutil
import threading
import time
from contextlib import closing

import cv2
import numpy as np
import pytest
import torch

from components.data.formats.detect_format import read_labels
from components.data.media.video_writer import write_video
from components.data.store.reader import FrameStore
from registry.contract import Landmarks, Outputs
from tests.support.browser import opened
from tests.support.tiny.colour_animals import make_model
from tests.support.tiny.recordings import animal, floor, walk
from zoo.cli import main
from zoo.cli.web_server import create_server
from zoo.tracking.annotate.feature_matching import VIEWS, match_keypoints
from zoo.tracking.annotate.frame_selection import find_blank_frames, select_frames
from zoo.tracking.annotate.serving import PAGE
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.annotate.suggestions import load_pretrained_features
from zoo.tracking.training.labels.label_table import open_labelled

NAMES = ("nose", "left_ear", "right_ear", "tail")
POSE = np.array([[0, -0.5], [-0.25, -0.15], [0.25, -0.15], [0, 0.5]])
COLOURS = np.array([[255, 0, 0], [0, 255, 0], [0, 255, 0], [0, 0, 255]])  # the ears look the same
SIZE = 128
HALF_PATCH = 1 / 16  # in [-1, 1]


def pose(t):
    """The subject turns by 25 degrees per frame, and moves."""
    cos, sin = np.cos(np.radians(25 * t)), np.sin(np.radians(25 * t))
    return POSE @ [[cos, sin], [-sin, cos]] + 0.15 * np.array([np.sin(t), np.cos(2 * t)])


def picture(xy):
    image = np.full((SIZE, SIZE, 3), 110, np.uint8)
    for point, colour in zip((xy + 1) * SIZE / 2 - 0.5, COLOURS.tolist()):
        cv2.circle(image, point.round().astype(int).tolist(), 7, colour, -1)
    return image


def colour_features(image):
    """In place of a backbone: how red, green and blue each of 16 x 16 patches is."""
    colours = (image - image.min(axis=-1, keepdims=True)).astype(np.float32) / 255
    patches = torch.from_numpy(cv2.resize(colours, (16, 16), interpolation=cv2.INTER_AREA))
    return torch.cat((patches.permute(2, 0, 1), torch.ones(1, 16, 16)))


def views(xy, labels):
    return [(colour_features(v.image(picture(xy))), v.points(labels, [(1, 2)])) for v in VIEWS]


def prepare(video, frames, out):
    write_video(video, frames, 25)
    args = ["prepare", "video", str(video), "--out", str(out), "--workers", "0"]
    assert main([*args, "--set", "autocrop=false"]) == 0
    return out


@pytest.fixture(scope="module")
def prepared(tmp_path_factory):
    folder = tmp_path_factory.mktemp("labelling")
    return prepare(folder / "clip.mp4", [picture(pose(t)) for t in range(24)], folder / "set")


@pytest.fixture
def data(prepared, tmp_path):
    return shutil.copytree(prepared, tmp_path / "set")


def labelled(data, frames=(0, 5, 10, 15), **options):
    session = AnnotationSession(data, NAMES, **options)
    for t in frames:
        session.set_instances(0, t, [((pose(t) + 1) / 2).tolist()])
    return session


def settled(session, t):
    deadline = time.monotonic() + 120
    while (answer := session.get_suggestions(0, t))["pending"]:
        assert time.monotonic() < deadline
        time.sleep(0.01)
    return answer


def columns(file):
    """Name -> frame -> [x, y] as text, without the project's reader."""
    _, names, _, *rows = csv.reader(file.read_text("utf-8").splitlines())
    return {names[j]: {r[0]: r[j : j + 2] for r in rows if r[j]} for j in range(1, len(names), 2)}


def test_one_frame_tells_left_from_right_at_any_rotation_and_within_a_patch():
    references = views(pose(0), pose(0))
    for t in range(1, 15):
        found = match_keypoints(colour_features(picture(pose(t))), references)
        assert np.linalg.norm(found - pose(t), axis=1).max() < 0.7 * HALF_PATCH


def test_two_points_that_look_the_same_do_not_fall_on_one_spot():
    ears = np.where([[False], [True], [True], [False]], pose(0), np.nan)  # too few for a pose
    found = match_keypoints(colour_features(picture(pose(3))), views(pose(0), ears))
    assert np.isnan(found[[0, 3]]).all()
    distances = np.linalg.norm(found[1:3, None] - pose(3)[1:3], axis=-1)
    assert distances.min(axis=0).max() < HALF_PATCH


def test_a_point_of_a_single_frame_is_suggested_among_many_without_it():
    without_tail = np.where([[True], [True], [True], [False]], pose(2), np.nan)
    references = 8 * views(pose(2), without_tail)[:1] + views(pose(7), pose(7))[:1]
    found = match_keypoints(colour_features(picture(pose(2))), references)
    np.testing.assert_allclose(found, pose(2), atol=HALF_PATCH)


def test_no_request_waits_for_the_backbone_and_suggestions_are_not_saved(data):
    downloaded, calls = threading.Event(), []

    def load():
        calls.append("load")
        downloaded.wait(120)
        return colour_features

    with closing(labelled(data, [0], load_features=load)) as session:
        assert session.state["matching"]
        assert not calls  # not before the page asks
        answer = session.get_suggestions(0, 9)
        assert (answer["points"], answer["pending"]) == (None, True)
        assert "downloaded" in answer["note"]
        downloaded.set()
        answer = settled(session, 9)
        np.testing.assert_allclose(2 * np.array(answer["points"]) - 1, pose(9), atol=HALF_PATCH)
        assert answer["note"] == ""
        assert settled(session, 1)["points"] is None  # tracking is better there
        session.set_instances(0, 0, [((pose(0)[::-1] + 1) / 2).tolist()])  # corrected labels count
        nose = 2 * np.array(settled(session, 9)["points"][0]) - 1
        np.testing.assert_allclose(nose, pose(9)[3], atol=HALF_PATCH)
    assert list(columns(session.file)["nose"]) == ["clip/000000"]


@pytest.mark.slow
def test_without_the_backbone_one_line_says_why(data, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_OFFLINE", True)
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path / "empty"))
    with closing(labelled(data, [0], load_features=load_pretrained_features)) as session:
        capsys.readouterr()
        answer = settled(session, 9)
        assert answer["points"] is None
        assert "DINOv2-small is not cached and cannot be downloaded" in answer["note"]
        assert settled(session, 12) == answer
        assert session.set_instances(0, 9, [[[0.5, 0.5]] * 4]) == 2
    assert capsys.readouterr().err == answer["note"] + "\n"


@pytest.mark.slow
@pytest.mark.parametrize("light", [1, 0.08])
def test_a_fade_in_is_not_proposed_however_dark_the_recording(light, tmp_path):
    gains = [0, 0, 0.1, 0.2, 0.3, *[1] * 15]
    frames = [(light * g * picture(pose(t))).astype(np.uint8) for t, g in enumerate(gains)]
    data = prepare(tmp_path / "clip.mp4", frames, tmp_path / "set")
    proposed = AnnotationSession(data, NAMES, 8).proposed
    assert len(proposed) == 8
    assert min(t for _, t in proposed) >= 5
    assert AnnotationSession(data, NAMES, 50).proposed == [(0, t) for t in range(5, 20)]


def test_an_empty_scene_is_blank_but_not_a_resting_animal_or_the_night():
    scene = floor()
    walking = [animal(scene, *walk(9 * t)) for t in range(10)]

    def blank(frames):
        return find_blank_frames(np.stack([cv2.resize(f[..., 0], (64, 64)) for f in frames]))

    assert blank(15 * [scene] + walking).tolist() == 15 * [True] + 10 * [False]
    assert not blank(15 * [animal(scene, 40, 40)] + walking).any()
    assert not blank(2 * walking + [frame // 5 for frame in walking]).any()


def test_a_new_recording_is_proposed_and_the_labels_stay(data, tmp_path):
    before = labelled(data)
    table = columns(before.file)
    prepare(tmp_path / "another.mp4", [picture(pose(t)) for t in range(6)], data)
    session = AnnotationSession(data, num_frames=3)
    new = [frame for frame in session.proposed if frame not in before.points]
    assert [session.data.name(clip) for clip, _ in new] == 3 * ["another"]
    session.set_instances(*new[0], [[[0.5, 0.5], None, None, None]])
    after = columns(session.file)
    del after["nose"][f"another/{new[0][1]:06d}"]
    assert after == table


def dim_is_hard(min_mean_score):
    """In place of a fitted model: its score is the brightness of the background."""
    model = make_model(min_mean_score=min_mean_score)
    model.instance_detector, model.seen, model.keypoints["semantics"] = None, [], "named"

    def predict(images):
        model.seen += [None] * len(images)
        score = images[:, :2, 0, 0]
        return Outputs(landmarks=Landmarks(xy=torch.zeros(*score.shape, 2), score=score))

    model.predict = predict
    return model


def test_recordings_with_low_scores_come_first_and_few_frames_are_predicted(data, tmp_path, capsys):
    prepare(tmp_path / "dim.mp4", [picture(pose(t)) // 2 for t in range(12)], data)
    prepare(tmp_path / "new.mp4", [picture(pose(t)) for t in range(80)], data)
    store = FrameStore(data, 64)
    names = store.names()
    done = [(names.index("clip"), 0), (names.index("dim"), 0), (names.index("dim"), 5)]
    for least, count, expected in (
        (0.3, 4, 4 * ["dim"]),
        (0.3, 13, 10 * ["dim"] + 3 * ["new"]),
        (0.1, 4, 4 * ["new"]),
        (0.0, 4, 4 * ["new"]),
    ):
        frames = select_frames(store, count, done, model := dim_is_hard(least))
        assert [names[clip] for clip, _ in frames] == expected
        assert not {*frames} & {*done}
        assert 0 < len(model.seen) <= 60
        assert capsys.readouterr().err.count("dim.mp4 needs labels") == ("dim" in expected)


def test_frames_that_lack_a_new_point_are_remembered_until_they_are_checked(data):
    session = labelled(data)
    session.add_point("paw")
    known = ((pose(0) + 1) / 2).tolist()
    session.set_instances(0, 0, [[*known, [0.5, 0.5]]])
    session.set_instances(0, 5, [[*known, "hidden"]])
    session.set_instances(0, 10, [[*known, None]])
    session.rename_point("paw", "foot")
    later = AnnotationSession(data)
    assert later.undecided == {(0, 10): [{"foot"}], (0, 15): [{"foot"}]}
    later.remove_point("foot")
    assert not (data / "unchecked.json").exists()
    (data / "unchecked.json").write_text("[1]")
    with pytest.raises(ValueError, match=r"unchecked\.json' does not list names"):
        AnnotationSession(data)


def test_points_are_added_renamed_and_removed_without_losing_a_label(data):
    session = labelled(data)
    table = columns(session.file)
    session.toggle_edge("nose", "tail")
    session.add_point(" paw ")
    assert columns(session.file) == {**table, "paw": {}}
    assert len(AnnotationSession(data).state["unfinished"]) == 4
    session.set_instances(0, 20, [[None, None, None, None, [0.25, 0.5]]])
    session.rename_point("nose", "snout")
    assert columns(session.file)["snout"] == table["nose"]
    assert AnnotationSession(data).skeleton == [("snout", "tail")]
    complete = columns(session.file)
    for name in ("tail", "paw"):
        assert str(data / "removed-point-") in session.remove_point(name)
    assert [columns(file) for file in session.backups] == [
        {"tail": table["tail"]},
        {"paw": {"clip/000020": ["31.50", "63.50"]}},
    ]
    names, store = ("snout", "left_ear", "right_ear"), open_labelled(data, None)[1]
    assert (store.keypoint_names, store.labelled.tolist()) == (names, [0, 5, 10, 15])
    later = AnnotationSession(data)
    assert later.skeleton == []
    for name in ("tail", "paw"):
        later.add_point(name)
    assert columns(later.file) == complete


def test_a_change_that_cannot_be_made_changes_nothing(data, monkeypatch):
    session = labelled(data)
    table = session.file.read_text()
    for path, body, problem in (
        ("/keypoints/add", ["nose "], "already a point nose"),
        ("/keypoints/add", [" "], "type a name"),
        ("/keypoints/add", ["a\nb"], "on one line"),
        ("/keypoints/add", [3], "list of names"),
        ("/keypoints/rename", ["nose", "tail"], "already a point tail"),
        ("/keypoints/remove", ["paw"], "no point paw"),
        ("/keypoints/connect", ["nose", "nose"], "two different"),
        ("/points/0/0", {"names": [*"abcd"], "points": [None] * 4}, "Reload the page"),
    ):
        with pytest.raises(ValueError, match=problem):
            session.handle_request(path, body)

    def full_disk(*_):
        raise OSError("no space")

    monkeypatch.setattr(
        "zoo.tracking.training.labels.label_table.write_labels", full_disk
    )  # for the backup only
    with pytest.raises(OSError, match="no space"):
        session.remove_point("tail")
    assert (session.names, session.file.read_text()) == (NAMES, table)


@pytest.mark.parametrize("name", ["=1+1", 'a,"b";c;d', "größe 1", "x"])
def test_any_name_is_read_back_from_the_table_and_its_backup(data, name):
    session = labelled(data, [0])
    session.rename_point("nose", name)
    assert read_labels(session.file).names == (name, *NAMES[1:])
    session.remove_point(name)
    session.add_point(name)
    np.testing.assert_allclose(session.points[0, 0][-1], pose(0)[0], atol=1e-3)
    assert not any(cell.startswith("=") for cell in columns(session.file))


def test_the_skeleton_of_a_label_file_is_kept(data, tmp_path):
    coco = {
        "images": [{"id": 1, "file_name": "clip/000003", "width": SIZE, "height": SIZE}],
        "annotations": [{"id": 1, "image_id": 1, "category_id": 1, "keypoints": [9, 9, 2] * 3}],
        "categories": [{"id": 1, "name": "a", "keypoints": [*"abc"], "skeleton": [[1, 3]]}],
    }
    (tmp_path / "labels.json").write_text(json.dumps(coco))
    AnnotationSession(data, [*"bca"], labels=str(tmp_path / "labels.json"))
    assert AnnotationSession(data).state["edges"] == [[2, 1]]
    (data / "skeleton.json").write_text("[1]")
    with pytest.raises(ValueError, match=r"skeleton\.json' is not a list of pairs"):
        AnnotationSession(data)


@pytest.mark.slow
def test_suggestions_are_corrected_and_a_point_is_added_in_a_browser(data):
    session = labelled(data, [0], load_features=lambda: colour_features)
    session.proposed = [(0, 0), (0, 9), (0, 20)]
    with closing(session), opened(create_server(PAGE, session.handle_request)) as page:

        def place(xy):
            page.locator("canvas").scroll_into_view_if_needed()
            box = page.locator("canvas").bounding_box()
            return ((np.array(xy) + 1) / 2 * box["width"] + (box["x"], box["y"])).tolist()

        def press(key):
            with page.expect_response("**/points/*/*"):
                page.keyboard.press(key)

        page.wait_for_selector("#names button")
        expected = settled(session, 9)["points"]
        page.wait_for_function("p => `${animal.suggested}` === `${p}`", arg=expected)
        assert list(session.points) == [(0, 0)]
        with page.expect_response("**/points/*/*"):
            page.mouse.move(*place(2 * np.array(expected[0]) - 1))
            page.mouse.down()
            page.mouse.move(*place([0.8, -0.8]), steps=2)
            page.mouse.up()
        assert np.isnan(session.points[0, 9][1:]).all()
        page.wait_for_selector("#frames .unfinished")
        page.keyboard.press("4")
        press("x")
        press("g")
        np.testing.assert_allclose(
            session.points[0, 9], [[0.8, -0.8], *pose(9)[1:3], [np.nan] * 2], atol=HALF_PATCH
        )
        press("z")
        assert np.isnan(session.points[0, 9][1:]).all()

        corner = "context.getImageData(5, 5, 1, 1).data[0]"
        page.fill("#brightness", "1")
        assert page.evaluate(corner) == pytest.approx(255 * (110 / 255) ** 0.5, abs=4)

        name = "<b>gnxz</b>"  # markup, and letters that are shortcuts
        page.click("summary")
        page.locator("#new-name").press_sequentially(name)
        page.click("#add-point")
        page.wait_for_selector("#edit-status:has-text('Added')")
        assert page.locator("b").count() == 0
        page.click("#connect")
        page.wait_for_selector("#connect:has-text('Remove line')")
        assert "1 other frame is unfinished" in page.inner_text("#unfinished")
        page.keyboard.press("2")
        press("x")  # a change of another point does not settle the new one
        assert session.undecided == {(0, 0): [{name}], (0, 9): [{name, NAMES[2]}]}
        page.keyboard.press("5")
        press("x")
        assert session.undecided == {(0, 0): [{name}], (0, 9): [{NAMES[2]}]}
        page.click("#frames .unfinished")
        page.wait_for_function("t === 0")
        with page.expect_response("**/points/*/*"):
            page.mouse.click(*place([0.5, 0.5]))
    np.testing.assert_allclose(session.points[0, 0], [*pose(0), [0.5, 0.5]], atol=0.01)
    assert list(columns(session.file)) == [*NAMES, name]
    assert session.skeleton == [(name, "left_ear")]
