"""The page on which landmarks are dragged, in Chromium at the size of a small laptop."""

import json
import runpy
from types import SimpleNamespace

import cv2
import numpy as np
import pytest

import zoo
from components.datasets.puppets import Puppets
from components.visualization.images import write_png
from tests.support.edit_page import HEIGHT, drag, locate, read_preview, save, share_browser
from tests.support.paths import ROOT
from tests.support.tiny import lips
from zoo.cli import main, web_server
from zoo.drawing import edit_page
from zoo.drawing.edit_pose import Editor

PREVIEW_SIDE, PHOTO_SHAPE = 120, (240, 180, 3)
ELBOW, WRIST, NECK = 10, 11, 12
LOWER_LIP = [55, 56, 57, 58, 59, 65, 66, 67]
CENTRES = {"a": (140, 120), "c": (330, 220)}
UNDO = "Control+z"
pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def person(tmp_path_factory):
    """An upright photograph of somebody with raised arms, and its editor."""
    draw_person = runpy.run_path(str(ROOT / "tools/zoo/preview_clips.py"))["draw_person"]
    photo = np.pad(draw_person(0, 180, 1)[0], ((60, 0), (0, 0), (0, 0)), "edge")[..., ::-1]
    cv2.imwrite(str(file := tmp_path_factory.mktemp("person") / "photo.png"), photo)
    return SimpleNamespace(photo=photo, editor=Editor("factorized-people", [file]))


@pytest.fixture(scope="module")
def faces(tmp_path_factory):
    """A folder of three pictures, with a small face in the first and the last, and its editor."""
    model = lips.load_lips_model(tmp_path_factory.mktemp("lips") / "run")
    folder = tmp_path_factory.mktemp("faces")
    for name, centres in {"a": [CENTRES["a"]], "b": [], "c": [CENTRES["c"]]}.items():
        write_png(folder / f"{name}.png", lips.draw_scene(*centres))
    return SimpleNamespace(model=model, folder=folder, editor=Editor(model, [folder]))


@pytest.fixture(scope="module")
def show():
    with share_browser() as show:
        yield show


@pytest.fixture(autouse=True)
def small_previews(monkeypatch):
    monkeypatch.setattr(edit_page, "PREVIEW_SIDE", PREVIEW_SIDE)
    monkeypatch.setattr("zoo.drawing.parts.motions.landmark_spline.SLIT_SIZE", 96)  # for speed
    monkeypatch.setattr("zoo.drawing.patterns.SEARCH_SIDE", 40)  # enough to continue a plain wall


def test_a_drag_is_previewed_small_and_saved_at_full_size_before_its_preview(show, person):
    page = show(person.editor)
    assert read_preview(page).shape == (PREVIEW_SIDE, 90, 3)
    held = []
    page.route("**/preview/*", lambda route: held.append(route))
    drag(page, locate(page, WRIST), (-30, 25))
    assert page.inner_text("#status") == "Drawing ..."
    _, saved = save(page)
    assert saved.shape == PHOTO_SHAPE
    rows, columns = np.nonzero((saved != person.photo).any(axis=-1))
    assert 100 < len(rows) < 0.15 * saved[..., 0].size
    assert columns.min() > 80  # the other arm keeps its pixels
    page.unroute("**/preview/*")  # which lets the held request pass
    reduced = [
        cv2.resize(each, (90, PREVIEW_SIDE), interpolation=cv2.INTER_AREA)
        for each in (saved, person.photo)
    ]
    to_saved, to_unedited = (np.abs(read_preview(page) - each).mean() for each in reduced)
    assert len(held) == 1
    assert to_saved < to_unedited / 2


def test_only_a_drag_of_a_handle_with_the_main_button_moves_it(show, person):
    page = show(person.editor)
    before, box = page.evaluate("points"), page.locator("canvas").bounding_box()
    drag(page, (box["x"] + 10, box["y"] + 10), (15, 15))
    drag(page, locate(page, WRIST), (20, 20), "middle")
    drag(page, locate(page, WRIST), (20, 20), "right")
    assert page.evaluate("selected") == 0
    drag(page, locate(page, WRIST) + 6, (2, 0))  # a click by an unsteady hand
    assert page.evaluate("[selected, points]") == [WRIST, before]


def test_a_handle_stops_where_its_limb_ends(show, person):
    page = show(person.editor)
    elbow, wrist = locate(page, ELBOW), locate(page, WRIST)
    length = np.linalg.norm(wrist - elbow)
    drag(page, wrist, elbow - wrist + (0, -4 * length))
    read_preview(page)
    x, y = (stopped := locate(page, WRIST)) - elbow
    assert abs(x) < 3
    assert length < -y < 1.7 * length
    drag(page, stopped, (0, 15))  # it comes back at once
    read_preview(page)
    np.testing.assert_allclose(locate(page, WRIST) - stopped, (0, 15), atol=2)


@pytest.mark.filterwarnings("ignore::registry.findings.KeypointZooWarning")
def test_the_page_warns_whenever_an_edit_hides_a_forearm(show, person):
    page = show(person.editor)
    for _ in range(2):  # a terminal is told only once
        assert not page.inner_text("#warnings")
        wrist = locate(page, WRIST)
        drag(page, wrist, locate(page, NECK) - wrist + (0, 40))
        read_preview(page)
        assert "left forearm lies behind the body" in page.inner_text("#warnings")
        page.click("#undo")
        read_preview(page)


def test_an_upright_photograph_leaves_all_in_view_and_a_stopped_command_is_named(show, person):
    page = show(person.editor)
    assert page.evaluate("document.documentElement.scrollHeight") <= HEIGHT
    page.route("**/*", lambda route: route.abort())
    for act in (lambda: page.keyboard.press("ArrowUp"), lambda: page.click("#save")):
        page.evaluate("setStatus('')")
        act()
        assert "Run it again" in page.inner_text("#status.error")
    assert page.is_enabled("#save")


def test_keys_frames_and_layers_of_a_model_that_redraws_wide_frames(show, tmp_path):
    data = Puppets(seed=5, clips=1, frames_per_clip=2)
    for number in range(2):
        image = data.sample(number, np.random.default_rng(0))["target"][..., ::-1]
        cv2.imwrite(str(tmp_path / f"{number}.png"), cv2.resize(image, (256, 128)))
    page = show(Editor("factorized-puppets", [tmp_path]))
    for selector in ("canvas", "#result"):
        box = page.locator(selector).bounding_box()
        assert box["width"] / box["height"] == pytest.approx(2, abs=0.03)
    before, (x, y) = read_preview(page), page.evaluate("points[1]")
    page.keyboard.press("n")
    page.keyboard.press("Shift+ArrowRight")
    assert page.evaluate("points[1]") == pytest.approx([x + 0.05, y])
    assert (read_preview(page) != before).any()
    page.keyboard.press("r")
    page.wait_for_function(f"points[1][0] === {x}")
    np.testing.assert_array_equal(read_preview(page), before)
    page.keyboard.press(".")
    page.wait_for_selector("#caption:has-text('frame 1')")
    assert page.locator("option[value=subject]").count() == 1
    page.select_option("#layer", "mask")
    name, mask = save(page)
    assert name == "1_mask.png"
    assert mask.any()
    assert not np.ptp(mask, axis=-1).any()


def find_lips(image):
    """Return which pixels of a BGR image are red."""
    return (image[..., 2] > 150) & (image[..., :2] < 100).all(axis=-1)


def read_canvas(page):
    return cv2.imdecode(np.frombuffer(page.locator("canvas").screenshot(), np.uint8), 1)


def press(page, *keys):
    """Press keys, and return the landmarks once they are drawn."""
    for key in keys:
        page.keyboard.press(key)
    read_preview(page)
    return np.array(page.evaluate("points"))


def list_moved(before, after):
    return np.flatnonzero(np.abs(after - before).max(axis=1) > 1e-6).tolist()


def test_a_small_face_opens_as_a_close_up_whose_dots_leave_the_lips_visible(show, faces):
    page = show(faces.editor)
    width = locate(page, 54)[0] - locate(page, 48)[0]
    height = locate(page, 57)[1] - locate(page, 51)[1]
    assert width > 50  # for 21 pixels of the picture
    assert find_lips(read_canvas(page)).sum() > 0.6 * np.pi * width * height / 4
    page.click("#fit")
    assert locate(page, 54)[0] - locate(page, 48)[0] < 25


def test_the_wheel_zooms_at_the_pointer_and_the_preview_follows_a_pan(show, faces):
    page = show(faces.editor)
    before, corner, width = press(page), locate(page, 48), locate(page, 54) - locate(page, 48)
    page.mouse.move(*corner)
    page.mouse.wheel(0, -200)
    page.wait_for_function("view.size < frame.view[2]")
    np.testing.assert_allclose(locate(page, 48), corner, atol=1)
    assert (locate(page, 54) - corner)[0] > 1.5 * width[0]
    box = page.locator("canvas").bounding_box()
    drag(page, (box["x"] + 5, box["y"] + box["height"] - 5), (30, -40))
    np.testing.assert_allclose(locate(page, 48) - corner, (30, -40), atol=1)
    assert not list_moved(before, press(page))
    mouth = (locate(page, 48) + locate(page, 54)) / 2 - (box["x"], box["y"])
    for image in (read_canvas(page), read_preview(page)):
        centre = np.median(np.argwhere(find_lips(image)), axis=0)[::-1] + 0.5  # a dot is red too
        np.testing.assert_allclose(centre * box["width"] / image.shape[1], mouth, atol=5)


def test_one_drag_opens_a_mouth_as_the_option_does(show, faces):
    page = show(faces.editor)
    before = press(page)
    scale = (locate(page, 16)[0] - locate(page, 0)[0]) / (0.8 * lips.SIDE)
    # nearer to the inner edges, where the upper lip's landmark lies too
    drag(page, 0.7 * locate(page, 66) + 0.3 * locate(page, 57), (0, 6 * scale))
    assert list_moved(before, press(page)) == LOWER_LIP
    expected = zoo.edit(faces.model, faces.folder / "a.png", {"lower_lip": (0, 6)})
    assert (expected != lips.draw_scene(CENTRES["a"])).any()
    assert np.abs(save(page)[1][..., ::-1].astype(int) - expected).max() <= 2


def test_shift_and_the_list_choose_what_moves(show, faces):
    page = show(faces.editor)
    before = press(page)
    for choice, keys, landmark, expected in (
        ("whole parts", ["Shift"], 57, [57]),
        ("whole parts", [], 42, range(42, 48)),
        ("whole parts", [], 0, [0]),
        ("single points", [], 57, [57]),
        ("jaw", [], 8, range(17)),
    ):
        page.select_option("#group", label=choice)
        for key in keys:
            page.keyboard.down(key)
        drag(page, locate(page, landmark), (0, 10))
        page.keyboard.up("Shift")
        assert list_moved(before, press(page)) == list(expected)
        press(page, "r")


def test_a_landmark_whose_name_ends_in_a_digit_is_named(show, faces):
    page = show(faces.editor)
    page.mouse.click(*locate(page, 57))
    assert page.inner_text("#caption") == "outer_lips_9 (57) with lower_lip in a.png, frame 0"


def test_edits_outlast_other_frames_and_a_reload_and_are_undone_one_by_one(show, faces):
    page = show(faces.editor)
    states = [press(page)]
    for landmark in (57, 42):
        drag(page, locate(page, landmark), (0, 10))
        states.append(press(page))
    edited = read_preview(page)
    page.locator("#time").fill("2")
    other = press(page)
    assert page.is_disabled("#undo")
    page.reload()
    np.testing.assert_array_equal(press(page), other)
    np.testing.assert_array_equal(press(page, ",", ","), states[2])
    np.testing.assert_array_equal(read_preview(page), edited)
    for key, step in (("r", 0), (UNDO, 2), (UNDO, 1), (UNDO, 0), (UNDO, 0), ("Control+Shift+Z", 1)):
        np.testing.assert_array_equal(press(page, key), states[step])


def test_a_picture_of_nobody_is_named_and_passed_and_no_other_is_saved_for_it(show, faces):
    page = show(faces.editor)
    page.keyboard.press(".")
    assert f"'{faces.folder / 'b.png'}'" in page.inner_text("#warnings p")
    assert not find_lips(read_canvas(page)).any()
    assert page.is_disabled("#save")
    assert page.is_hidden("#result")
    press(page, ".")
    assert not page.inner_text("#warnings")
    np.testing.assert_array_equal(save(page)[1][..., ::-1], lips.draw_scene(CENTRES["c"]))
    page.route("**/frame/*", lambda route: None)  # which never arrives
    page.locator("#time").fill("0")
    assert page.is_disabled("#save")


def test_keys_work_after_the_slider_and_each_saved_picture_has_its_own_name(show, faces):
    page = show(faces.editor)
    names = [save(page)[0], save(page)[0]]
    box = page.locator("#time").bounding_box()
    page.mouse.click(box["x"] + box["width"] - 2, box["y"] + box["height"] / 2)
    before = press(page)
    assert list_moved(before, press(page, "n", "ArrowLeft")) == [1]
    assert page.input_value("#time") == "2"
    assert [*names, save(page)[0]] == ["a_edited.png", "a_edited_2.png", "c_edited.png"]
    page.focus("#appearance")
    press(page, "Tab", "ArrowLeft", "ArrowLeft")  # without a mouse, the arrows are the slider's
    assert page.input_value("#time") == "0"


def test_a_kept_appearance_is_previewed_around_its_own_face(show, faces):
    page = show(faces.editor)
    own = find_lips(read_preview(page))
    page.click("#appearance")
    press(page, ".", ".")
    assert (find_lips(read_preview(page)) & own).sum() > 0.8 * own.sum() > 0
    assert find_lips(save(page)[1])[:180, :240].any()  # the other face is at the lower right


def test_pictures_of_one_name_are_saved_under_two(faces):
    editor = Editor(faces.model, [faces.folder / "a.png"] * 2)
    request = edit_page.EditPage(editor).handle_request
    assert [request(f"/frame/{n}", None)["stem"] for n in (0, 1)] == ["a_frame0", "a_frame1"]


@pytest.mark.parametrize("subject", ["faces", "person"])
def test_a_phone_shows_the_picture_and_its_preview_together(show, subject, request):
    page = show(request.getfixturevalue(subject).editor)
    page.set_viewport_size({"width": 390, "height": 664})
    for selector in ("canvas", "#result"):
        box = page.locator(selector).bounding_box()
        assert min(box["width"], box["height"]) > 170
        assert box["y"] + box["height"] <= 664
    assert page.evaluate("document.documentElement.scrollWidth") <= 390


@pytest.mark.filterwarnings("always::registry.findings.KeypointZooWarning")
def test_the_command_hands_warnings_of_its_inputs_to_the_page(
    show, faces, tmp_path, monkeypatch, capsys
):
    states = []
    monkeypatch.setattr(web_server, "create_server", lambda page, handler, port: handler)
    monkeypatch.setattr(
        web_server, "run_server", lambda handler, browser: states.append(handler("/state", None))
    )
    write_png(file := tmp_path / "<b>wide.png", lips.draw_scene()[:64])
    assert main(["edit", "factorized-puppets", str(file), "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["findings"]
    assert "<b>wide.png" in show(faces.editor, states[0]["warnings"]).inner_text("#warnings")
