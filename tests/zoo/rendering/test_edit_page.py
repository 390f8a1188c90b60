"""The page on which landmarks are dragged, in Chromium at the size of a small laptop."""

import base64
import runpy
from types import SimpleNamespace

import cv2
import numpy as np
import pytest

from components.datasets.puppets import Puppets
from tests.support.browser import opened
from tests.support.paths import ROOT
from zoo.cli.web_server import create_server
from zoo.rendering import edit_page
from zoo.rendering.edit_page import PAGE, EditPage
from zoo.rendering.edit_pose import Editor

WIDTH, HEIGHT = 1366, 768
PREVIEW_SIDE, PHOTO_SHAPE = 120, (240, 180, 3)
ELBOW, WRIST = 10, 11
pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def person(tmp_path_factory):
    """An upright photograph of somebody with raised arms, and its editor."""
    draw_person = runpy.run_path(str(ROOT / "tools/zoo/preview_clips.py"))["draw_person"]
    photo = np.pad(draw_person(0, 180, 1)[0], ((60, 0), (0, 0), (0, 0)), "edge")[..., ::-1]
    cv2.imwrite(str(file := tmp_path_factory.mktemp("person") / "photo.png"), photo)
    return SimpleNamespace(photo=photo, editor=Editor("factorized-people", [file]))


@pytest.fixture(scope="module")
def show():
    """A function that shows an editor in the one browser of these tests."""
    shown = SimpleNamespace(page=EditPage(SimpleNamespace(frames=[], layers=[])))
    server = create_server(PAGE, lambda path, body: shown.page.handle_request(path, body))
    with opened(server) as page, pytest.MonkeyPatch.context() as patch:
        patch.setattr(edit_page, "PREVIEW_SIDE", PREVIEW_SIDE)
        page.set_viewport_size({"width": WIDTH, "height": HEIGHT})

        def show(editor):
            shown.page = EditPage(editor)
            page.unroute_all(behavior="ignoreErrors")
            page.reload()
            read_preview(page)
            return page

        yield show


def read_preview(page):
    page.wait_for_function("points && !isDrawing")
    png = base64.b64decode(page.get_attribute("#result", "src").partition(",")[2])
    return cv2.imdecode(np.frombuffer(png, np.uint8), cv2.IMREAD_COLOR).astype(int)


def locate(page, landmark):
    return np.array(page.evaluate(f"toPixels(handles()[{landmark}])"))


def drag(page, start, shift, button="left"):
    page.mouse.move(*start)
    page.mouse.down(button=button)
    page.mouse.move(*(np.add(start, shift)), steps=2)
    page.mouse.up(button=button)


def save(page):
    with page.expect_download() as download:
        page.click("#save")
    return download.value.suggested_filename, cv2.imread(download.value.path())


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
    assert name == "mask.png"
    assert mask.any()
    assert not np.ptp(mask, axis=-1).any()
