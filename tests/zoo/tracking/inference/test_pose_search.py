"""The bundled models of people find them anywhere in a picture, and nobody in an empty one."""

import runpy

import cv2
import numpy as np
import pytest

import zoo
from components.data.media.resize import to_pixels
from tests.support.paths import ROOT
from zoo.drawing.edit_pose import Editor

pytestmark = pytest.mark.slow
UPPER_BODY, PEOPLE = "keypointgan-upper-body", "factorized-people"


@pytest.fixture(scope="module")
def clips():
    return runpy.run_path(str(ROOT / "tools/zoo/preview_clips.py"))


def test_an_upper_body_has_the_same_joints_at_the_end_of_an_oblong_picture(clips):
    model, square = zoo.load(UPPER_BODY), clips["draw_person"](0, 192, 1, True)[0]
    expected = zoo.predict(model, square).xy[0, 0]
    for left, right, below in ((150, 0, 0), (0, 150, 0), (0, 0, 150)):
        picture = np.pad(square, ((0, below), (left, right), (0, 0)), "edge")
        found = zoo.predict(model, picture).xy[0, 0] - (left, 0)
        assert np.linalg.norm(found - expected, axis=-1).max() < 0.1 * 192


@pytest.mark.parametrize("name", [UPPER_BODY, PEOPLE, "flow-portraits"])
def test_an_empty_room_has_no_points(clips, name):
    wall = clips["draw_wall"](0, 320, 240, has_floor=True)[..., :3]
    room = (255 * wall).round().astype(np.uint8)
    cv2.rectangle(room, (120, 110), (220, 122), (90, 60, 30), -1)  # a table
    for x in (128, 206):
        cv2.rectangle(room, (x, 122), (x + 7, 200), (70, 45, 20), -1)
    assert np.isnan(zoo.predict(name, room).xy).all()


def test_predict_and_edit_find_the_same_small_person(clips, tmp_path):
    person = clips["draw_person"](0, 96, 1)[0]
    picture = np.pad(person, ((400, 224), (900, 284), (0, 0)), "edge")
    cv2.imwrite(str(file := tmp_path / "photo.png"), picture[..., ::-1])
    predicted = zoo.predict(PEOPLE, file).xy[0, 0]
    assert ((predicted > (900, 400)) & (predicted < (996, 496))).all()
    editor = Editor(PEOPLE, [file])
    edited = to_pixels(editor.landmarks(0).xy[0].numpy(), editor.affines[0])
    np.testing.assert_allclose(edited, predicted, atol=3)
