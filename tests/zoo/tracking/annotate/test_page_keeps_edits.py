"""The labelling page keeps what a person did: a point is placed, hidden or not yet decided."""

import json

import numpy as np
import pytest

from components.data.store.reader import FrameStore
from tests.support.browser import drag, locate, opened_in
from zoo.cli.web_server import create_server
from zoo.tracking.annotate.serving import PAGE
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.training.labels.marks import find_undecided_names

NAMES = ("nose", "ear", "tail")
NOSE, EAR, TAIL = [0.25, 0.5], [0.5, 0.25], [0.75, 0.5]


def reopened(data, t):
    return AnnotationSession(data, NAMES, 0).get_points(0, t)["instances"]


def test_each_animal_keeps_its_three_states(data):
    session = AnnotationSession(data, NAMES, 0)
    session.data = type("Whole", (FrameStore,), {"has_whole_frames": True})(data)
    frames = {
        1: [[NOSE, "hidden", None]],
        2: [["hidden", None, None]],
        3: [["hidden"] * 3],
        4: [[NOSE, "hidden", "hidden"]],
        5: [[NOSE, "hidden", None], [EAR, None, "hidden"], [None, "hidden", None]],
    }
    for t, instances in frames.items():
        session.set_instances(0, t, instances)
    assert {t: session.get_points(0, t)["instances"] for t in frames} == frames
    assert json.loads((data / "unchecked.json").read_text()) == {
        "clip/000001": ["tail"],
        "clip/000002": ["ear", "tail"],
        "clip/000003": [],
        "clip/000005": [["tail"], ["ear"], ["nose", "tail"]],
    }
    session.set_instances(0, 5, [])
    later = AnnotationSession(data, NAMES, 0)
    assert later.unfinished == [(0, 1), (0, 2)]
    assert [later.get_points(0, t)["instances"][0][1:] for t in range(1, 5)] == [
        frames[t][0][1:] for t in range(1, 5)
    ]
    assert find_undecided_names(FrameStore(data, annotations=str(later.file))) == {"tail": 1}


def test_an_empty_cell_of_an_earlier_table_is_hidden(data):
    header = "scorer,a,a,a,a\nbodyparts,nose,nose,ear,ear\ncoords,x,y,x,y\n"
    (data / "points.csv").write_text(header + "clip/000001,60,60,,\nclip/000002,60,60,,\n")
    (data / "unchecked.json").write_text('{"clip/000002": ["ear"]}')
    session = AnnotationSession(data, num_frames=0)
    assert [session.get_points(0, t)["instances"][0][1] for t in (1, 2)] == ["hidden", None]


def saved(page, session):
    """Return the points of the shown frame once they are saved, in fractions of it."""
    page.evaluate("pendingSaves")
    xy = (session.get_labels((0, page.evaluate("t"))) + 1) / 2
    return xy[0] if len(xy) else None


def assert_saved(page, session, *points):
    expected = [{None: [np.nan] * 2, "hidden": [np.inf] * 2}.get(p and str(p), p) for p in points]
    np.testing.assert_allclose(saved(page, session), expected, atol=0.003)


@pytest.mark.slow
def test_a_click_does_only_what_it_seems_to(browser, data):
    session = AnnotationSession(data, NAMES, 2)
    with opened_in(browser, create_server(PAGE, session.handle_request)) as page:
        page.wait_for_selector("#names button")
        for button in "right", "middle":
            page.mouse.click(*locate(page, NOSE), button=button)
        page.evaluate("recorded = [[0, .2], [1, 1]]")  # as in a crop that reaches beyond the frame
        page.mouse.click(*locate(page, (0.5, 0.1)))
        assert saved(page, session) is None

        page.mouse.dblclick(*locate(page, NOSE))
        assert_saved(page, session, NOSE, None, None)
        page.mouse.click(*locate(page, EAR))
        page.mouse.click(*locate(page, NOSE))
        assert "nose" in page.inner_text("#names [aria-pressed=true]")
        page.mouse.click(*locate(page, TAIL))
        assert_saved(page, session, NOSE, EAR, None)

        x, y = locate(page, EAR)
        drag(page, (x, y), (x + 4, y))
        width = page.locator("canvas").bounding_box()["width"]
        assert_saved(page, session, NOSE, [EAR[0] + 4 / width, EAR[1]], None)
        drag(page, (x + 4, y), (x, y - 200))
        assert_saved(page, session, NOSE, [EAR[0], 0.2], None)
        for _ in range(2):
            page.keyboard.press("Control+z")
        assert_saved(page, session, NOSE, EAR, None)

        page.keyboard.press("1")
        page.keyboard.press("Tab")
        assert "ear" in page.inner_text("#names [aria-pressed=true]")
        page.mouse.click(*locate(page, TAIL))
        assert_saved(page, session, NOSE, TAIL, None)


@pytest.mark.slow
def test_undecided_and_hidden_points_outlast_a_restart(browser, data):
    sessions = [AnnotationSession(data, NAMES, 2)]
    sessions[0].set_instances(0, 0, [[NOSE, EAR, TAIL]])
    sessions[0].proposed = [(0, 0), (0, 30)]
    guess = {"points": [NOSE, EAR, TAIL], "pending": False, "note": ""}

    def handle(path, body):
        answer = (
            guess if path.startswith("/suggestions") else sessions[-1].handle_request(path, body)
        )
        return {**answer, "matching": True} if path == "/state" else answer

    with opened_in(browser, create_server(PAGE, handle)) as page:
        page.wait_for_selector("#names button:has-text('suggested')")
        page.mouse.click(*locate(page, (0.4, 0.8)))
        page.keyboard.press("x")
        page.evaluate("pendingSaves")
        sessions.append(AnnotationSession(data, NAMES, 0))
        page.reload()
        page.wait_for_selector("#names button:has-text('suggested')")
        assert page.locator("#names small").all_inner_texts() == ["placed", "hidden", "suggested"]
        assert page.get_attribute("#frames [aria-current=true]", "class") == "unfinished"
        page.keyboard.press("g")
        assert_saved(page, sessions[-1], [0.4, 0.8], "hidden", TAIL)
        assert not (data / "unchecked.json").exists()

        guess.update(points=[NOSE, None, TAIL], pending=True)  # matching has yet to find the ear
        page.evaluate("goToFrame(0, 50).then(() => { animal.suggested = [null, null, null]; })")
        page.wait_for_function("countSuggestions() === 2")
        page.keyboard.press("g")
        page.keyboard.press("n")
        guess.update(points=[NOSE, EAR, TAIL], pending=False)
        page.wait_for_selector("#status:has-text('All proposed frames are labelled and saved')")
        assert_saved(page, sessions[-1], NOSE, EAR, TAIL)


@pytest.mark.slow
def test_an_edit_that_does_not_arrive_is_sent_again(browser, data):
    session = AnnotationSession(data, NAMES, 0)
    session.set_instances(0, 0, [[NOSE, EAR, TAIL]])
    session.proposed = [(0, 0)]
    with opened_in(browser, server := create_server(PAGE, session.handle_request)) as page:
        page.wait_for_function("image?.src.includes('/detail/')")
        page.route("**/*", lambda route: route.abort())
        drag(page, locate(page, EAR), locate(page, (0.5, 0.75)))
        page.keyboard.press("n")
        page.wait_for_selector("#status:has-text('some edits are not saved')")
        assert "Frame 0 is not saved: The command does not answer" in page.inner_text("#unsaved")
        page.unroute("**/*")
        page.wait_for_selector("#unsaved", state="hidden")
        assert_saved(page, session, NOSE, [0.5, 0.75], TAIL)

        server.secret = "of_the_next_start"
        page.keyboard.press("1")
        page.keyboard.press("x")
        page.wait_for_selector("#unsaved")
        # A retry can fail after the new tab has saved the edit, and before this tab is told so.
        page.evaluate("const tell = onstorage; onstorage = e => { keepUnsent(); tell(e); }; null")
        page.context.new_page().goto(server.address)
        page.wait_for_selector("#status:has-text('The new tab has saved your edits')")
        assert page.evaluate("localStorage.length") == 0
    assert reopened(data, 0)[0][0] == "hidden"
