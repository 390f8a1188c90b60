"""Labelling several animals in a frame."""

import csv
import shutil
from contextlib import closing
from types import SimpleNamespace

import cv2
import numpy as np
import pytest
import torch

from components.data.store.reader import FrameStore
from registry.contract import Landmarks, Outputs
from registry.errors import ConfigError
from registry.instances import Detections
from tests.support.browser import opened
from tests.support.tiny import groups
from tests.support.tiny.colour_animals import make_model
from tests.support.tiny.groups import HEIGHT, LABELS, NAMES, WIDTH, poses
from zoo.cli import main
from zoo.cli.web_server import create_server
from zoo.tracking.annotate.instances import track_instances
from zoo.tracking.annotate.serving import PAGE
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.training.labels.label_table import labelled_instances, open_labelled


def prepare(folder, out, *options):
    arguments = ["prepare", "video", str(folder), "--out", str(out), "--workers", "0"]
    assert main([*arguments, "--set", *options]) == 0
    return out


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    root = tmp_path_factory.mktemp("group")
    prepare(groups.write_frames(root / "labeled-data/cage"), root / "set", "autocrop=false")
    return root


@pytest.fixture
def data(root, tmp_path):
    return shutil.copytree(root / "set", tmp_path / "set")


def fractions(pixels):
    return (np.asarray(pixels) + 0.5) / (WIDTH, HEIGHT)


def label(session, t, pixels):
    points = [["hidden" if np.isnan(p[0]) else p for p in xy] for xy in fractions(pixels).tolist()]
    session.set_instances(0, t, points)


def assert_table(file, expected, tolerance=0.01):
    """Compare a table with frame -> (N, J, 2) in pixels, without the project's reader."""
    rows = [row for row in csv.reader(file.read_text().splitlines()) if "/" in row[0]]
    assert [row[0] for row in rows] == [f"cage/img{t:02d}.png" for t in expected]
    for row, xy in zip(rows, expected.values()):
        values = [float(cell or "nan") for cell in row[1:]]
        np.testing.assert_allclose(values[: np.size(xy)], np.ravel(xy), atol=tolerance)
        assert np.isnan(values[np.size(xy) :]).all()


def test_the_table_has_individuals_only_while_a_frame_has_several(data):
    session = AnnotationSession(data, NAMES)
    label(session, 0, poses(0)[:1])
    single = (
        "scorer,annotated,annotated,annotated,annotated\n"
        "bodyparts,nose,nose,tail,tail\n"
        "coords,x,y,x,y\n"
        "cage/img00.png,40.00,25.00,20.00,27.00\n"
    )
    assert session.file.read_text() == single
    label(session, 1, [poses(1)[0], np.full((2, 2), np.nan), poses(1)[2]])
    assert session.file.read_text().splitlines() == [
        "scorer" + ",annotated" * 8,
        "individuals" + ",individual1" * 4 + ",individual2" * 4,
        "bodyparts,nose,nose,tail,tail,nose,nose,tail,tail",
        "coords,x,y,x,y,x,y,x,y",
        "cage/img00.png,40.00,25.00,20.00,27.00,,,,",
        "cage/img01.png,52.00,25.00,32.00,27.00,130.00,100.00,110.00,102.00",
    ]
    with pytest.raises(ConfigError, match="has 3 labelled animals"):
        open_labelled(data, None)
    label(session, 1, poses(1))
    store = open_labelled(data, None)[1]
    assert store.keypoint_names == NAMES
    np.testing.assert_allclose(
        labelled_instances(store)[0, 1], 2 * fractions(poses(1)) - 1, atol=1e-4
    )
    AnnotationSession(data).set_instances(0, 1, [])
    assert session.file.read_text() == single


def test_imported_instances_and_those_of_the_set_are_shown_in_one_frame(root, data, tmp_path):
    file, folder = groups.write_wide(tmp_path), root / "labeled-data/cage"
    assert_table(AnnotationSession(data, labels=str(file)).file, LABELS)
    labelled = prepare(folder, tmp_path / "labelled", "autocrop=false", f"annotations={file}")
    session = AnnotationSession(labelled, num_frames=50)
    assert session.proposed == [(0, t) for t in range(groups.NUM_FRAMES)]
    label(session, 11, poses(11))
    assert_table(session.file, {**LABELS, 11: poses(11)})
    # as earlier versions saved the further animals
    rows = [f"cage/{c}img02.png,{groups.cells(p)}" for c, p in zip(("", "instances/1/"), poses(2))]
    groups.write(session.file, "scorer,a,a,a,a", "bodyparts,a,a,b,b", "coords,x,y,x,y", *rows)
    assert {f: len(xy) for f, xy in AnnotationSession(labelled).instances.items()} == {(0, 2): 2}


def test_a_crop_takes_only_one_animal(root, tmp_path):
    options = "autocrop=true", "--finder", "motion"
    data = prepare(root / "labeled-data/cage", tmp_path / "set", *options)
    session = AnnotationSession(data, NAMES)
    with pytest.raises(ValueError, match=r"has 3 animals.*autocrop=false"):
        label(session, 0, poses(0))
    assert not session.file.exists()


def test_a_removed_point_returns_to_its_own_animal(data):
    session = AnnotationSession(data, NAMES)
    only_nose, only_tail = poses(5), poses(7)
    only_nose[0, 1] = only_tail[0, 0] = np.nan
    for t, xy in ((2, poses(2)), (5, only_nose), (7, only_tail)):
        label(session, t, xy)
    session.remove_point("tail")
    session.rename_point("nose", "snout")
    label(session, 2, [[[200, 10]], poses(2)[2, :1], poses(2)[1, :1]])  # another is now first
    later = AnnotationSession(data)
    assert "Left out: 1 of" in later.add_point("tail")
    new = [[200, 10], [np.nan, np.nan]]
    assert_table(later.file, {2: [new, *poses(2)[:0:-1]], 5: only_nose, 7: only_tail[[1, 2, 0]]})


def test_a_point_removed_from_one_animal_does_not_go_to_a_new_one(data):
    session = AnnotationSession(data, NAMES)
    label(session, 2, poses(2)[:1])
    session.remove_point("tail")
    label(session, 2, poses(2)[1::-1, :1])
    session.add_point("tail")
    assert_table(session.file, {2: [[poses(2)[1, 0], [np.nan, np.nan]], poses(2)[0]]})
    assert AnnotationSession(data).unfinished == [(0, 2)]


def test_each_animal_is_tracked_and_none_into_an_unrelated_image():
    scene = cv2.cvtColor(groups.frame(3), cv2.COLOR_RGB2GRAY)
    images, start = [np.roll(scene, 2 * k, axis=1) for k in range(4)], 2 * fractions(poses(3)) - 1
    tracked = track_instances(images, start, drop_lost=True)
    np.testing.assert_allclose((tracked + 1) / 2, fractions(poses(3) + np.array([6, 0])), atol=0.01)
    assert not len(track_instances([scene, np.full_like(scene, 99)], start, drop_lost=True))


def test_one_pose_is_not_spread_over_several_animals(data):
    with closing(AnnotationSession(data, NAMES, load_features=pytest.fail)) as session:
        label(session, 0, poses(0))
        answer = session.get_suggestions(0, 9)
        assert (answer["points"], answer["pending"]) == (None, False)
        assert "several animals" in answer["note"]
        session.model = SimpleNamespace(instance_detector=None)  # it fails if it is asked
        assert "finds one animal" in session.handle_request("/points/0/9", None)["note"]


def test_a_detector_sees_the_original_frames_and_its_doubts_are_proposed(data, monkeypatch):
    def find_instances(frames, min_score, zoom):
        originals = list(enumerate(map(groups.frame, range(groups.NUM_FRAMES))))
        times = [next(t for t, each in originals if np.array_equal(f, each)) for f in frames]
        found = [Detections(poses(t).mean(axis=1), [20] * 3, [0.9, 0.8, 0.7]) for t in times]
        return [each[: 0 if t == 7 else 3] for t, each in zip(times, found)]

    def predict(images):  # both points in the centre of each crop
        xy = torch.zeros(len(images), 2, 2)
        return Outputs(landmarks=Landmarks(xy=xy, score=xy[..., 0] + 1))

    model = make_model(min_mean_score=0.5)
    model.keypoints |= {"semantics": "named", "names": NAMES}
    model.instance_detector.find_instances, model.predict = find_instances, predict
    monkeypatch.setattr("zoo.tracking.annotate.session.load", lambda *_, **__: model)
    session = AnnotationSession(data, NAMES, 1, "model")
    assert session.proposed == [(0, 7)]
    assert session.get_points(0, 7)["suggested"] == []
    answer = session.get_points(0, 4)
    assert answer["instances"] == []
    centers = poses(4).mean(axis=1, keepdims=True).repeat(2, axis=1)
    np.testing.assert_allclose(answer["suggested"], fractions(centers), atol=0.01)


def test_a_frame_whose_recording_is_gone_is_shown_as_stored(tmp_path):
    data = prepare(groups.write_frames(tmp_path / "cage"), tmp_path / "set", "autocrop=false")
    shutil.rmtree(tmp_path / "cage")
    jpeg = AnnotationSession(data, NAMES).handle_request("/detail/0/3", None)
    image = cv2.imdecode(np.frombuffer(jpeg, np.uint8), cv2.IMREAD_COLOR)[..., ::-1]
    assert cv2.absdiff(image, FrameStore(data, len(image)).image(0, 3)).mean() < 2


@pytest.mark.exhaustive
def test_animals_are_added_corrected_and_deleted_in_a_browser(data):
    session = AnnotationSession(data, NAMES)
    session.proposed, expected = [(0, 2)], poses(2)
    with opened(create_server(PAGE, session.handle_request)) as page:

        def place(pixel):
            page.locator("canvas").scroll_into_view_if_needed()
            box = page.locator("canvas").bounding_box()
            size, corner = (box["width"], box["height"]), (box["x"], box["y"])
            return (fractions(pixel) * size + corner).tolist()

        def assert_saved(xy):
            page.evaluate("pendingSaves")
            assert_table(session.file, {2: xy}, tolerance=0.6)

        page.wait_for_function("image?.src.includes('/detail/')")
        assert page.evaluate("[image.width, image.height]") == [WIDTH, HEIGHT]
        assert "Label every animal" in page.inner_text("#several")
        for xy in expected:
            page.keyboard.press("a")  # the first time, the empty one is used
            for pixel in xy:
                page.mouse.click(*place(pixel))
        assert_saved(expected)

        page.reload()
        page.wait_for_selector("#animals button:has-text('#3')")
        assert len(set(page.evaluate("animals.map(animalColour)"))) == 3
        page.mouse.move(*place(expected[2, 1]))  # of an animal that is not selected
        page.mouse.down()
        expected[2, 1] = 90, 110
        page.mouse.move(*place(expected[2, 1]), steps=2)
        page.mouse.up()
        assert_saved(expected)
        page.keyboard.press("Shift+S")
        page.keyboard.press("Delete")
        assert_saved(expected[[0, 2]])
        page.keyboard.press("z")
        assert_saved(expected)
        page.keyboard.down("Shift")
        page.mouse.click(*place(expected[0, 0] + 5))
        page.keyboard.up("Shift")
        page.click("#delete-animal")
        assert_saved(expected[1:])

        page.click("summary")
        page.fill("#new-name", "paw")
        page.click("#add-point")
        page.wait_for_selector("#edit-status:has-text('Added')")
        page.keyboard.press("x")
        page.evaluate("pendingSaves")
        assert session.undecided == {(0, 2): [set(), {"paw"}]}  # the other animal still lacks it
        page.mouse.click(*place([125, 110]))
        assert_saved(np.concatenate((expected[1:], [[[np.nan, np.nan]], [[125, 110]]]), axis=1))
        assert session.undecided == {}
