"""In a browser, the table has what the page shows, and only what the person meant to place."""

from contextlib import contextmanager
from dataclasses import replace

import numpy as np
import pytest

from components.data.formats.detect_format import read_labels
from components.data.formats.frame_names import FrameNames
from components.data.formats.regions import parse_regions
from components.data.media.video_writer import write_video
from tests.support.browser import drag, locate, opened_in
from zoo.cli import main
from zoo.cli.web_server import create_server
from zoo.tracking.annotate.result_session import ResultSession
from zoo.tracking.annotate.serving import PAGE
from zoo.tracking.annotate.session import AnnotationSession
from zoo.tracking.results.output_folder import OutputFolder
from zoo.tracking.results.tracks import Tracks

pytestmark = pytest.mark.slow

SIDE, LENGTH, NAMES = 1024, 6, ("snout", "tail")
SNOUT, TAIL, ASIDE = [0.25, 0.5], [0.75, 0.5], [0.5, 0.8]  # in fractions of the frame


def pixels(*fractions):
    return SIDE * np.array(fractions) - 0.5


@pytest.fixture(scope="module")
def tracks(tmp_path_factory):
    video = tmp_path_factory.mktemp("video") / "clip.mp4"
    write_video(video, np.full((LENGTH, SIDE, SIDE, 3), 90, np.uint8), 20)
    xy = np.tile(pixels(SNOUT, TAIL), (LENGTH, 1, 1, 1)).astype(np.float32)
    scores, sizes = np.full((LENGTH, 1, 2), 0.9, np.float32), np.full((LENGTH, 2), SIDE)
    return Tracks(NAMES, [(0, 1)], FrameNames("clip", LENGTH), xy, scores, str(video), sizes, 20.0)


@pytest.fixture(scope="module")
def walk_set(tmp_path_factory):
    """The set of the fixture `data`: whole frames are prepared much faster than crops."""
    folder = tmp_path_factory.mktemp("set")
    write_video(folder / "clip.mp4", np.full((LENGTH, 128, 128, 3), 90, np.uint8), 20)
    args = ["prepare", "video", str(folder / "clip.mp4"), "--out", str(folder / "set")]
    assert main([*args, "--workers", "0", "--set", "autocrop=false"]) == 0
    return folder / "set"


@pytest.fixture
def table(tmp_path):
    return tmp_path / "out/clip_landmarks.csv"


@pytest.fixture
def correcting(browser, table):
    @contextmanager
    def open_page(tracks):
        OutputFolder(table.parent, []).write("clip", tracks, [])
        with opened_in(browser, create_server(PAGE, ResultSession(table).handle_request)) as page:
            page.wait_for_selector("#status:has-text('No frame is doubtful')")
            yield page

    return open_page


@pytest.fixture
def labelling(browser, data):
    """Open frame 0 of a set; its keywords replace parts of the answers about a frame."""

    @contextmanager
    def open_page(**replaced):
        session = AnnotationSession(data, NAMES, 0)

        def handle(path, body):
            answer = session.handle_request(path, body)
            return answer | replaced if path.startswith("/points/") and body is None else answer

        with opened_in(browser, create_server(PAGE, handle)) as page:
            page.wait_for_selector("#names button")
            yield page, session

    return open_page


def read_result(page, table):
    page.evaluate("pendingSaves")
    return Tracks.load(table).xy[:, 0]


def assert_labels(page, session, *points):
    """Check the only labelled frame against fractions of it; None stands for no position."""
    page.evaluate("pendingSaves")
    [xy] = AnnotationSession(session.data.root, num_frames=0).points.values()
    np.testing.assert_allclose((xy + 1) / 2, [p or [np.nan] * 2 for p in points], atol=0.003)


def type_frame(page, t):
    page.fill("#frame", str(t))
    page.keyboard.press("Enter")


def test_small_moves_in_a_large_frame_add_up(correcting, tracks, table):
    with correcting(tracks) as page:
        drag(page, locate(page, SNOUT), locate(page, (0.5, 0.5)))
        start = read_result(page, table)[0, 0]
        page.mouse.wheel(0, -500 * np.log(11))
        page.wait_for_function("zoom > 10")
        for _ in range(4):
            x, y = locate(page, page.evaluate("animal.points[0]"))
            drag(page, (x, y), (x + 6, y))
        step = 6 * SIDE / page.evaluate("zoom * canvas.clientWidth")
        assert step < 0.001 * SIDE
        saved = read_result(page, table)[0]
        np.testing.assert_allclose(saved, pixels(*page.evaluate("animal.points")), atol=0.01)
        np.testing.assert_allclose(saved[0] - start, (4 * step, 0), atol=0.02)


def test_a_tab_keeps_and_shows_what_another_has_corrected(correcting, tracks, table):
    with correcting(tracks) as first:
        second = first.context.new_page()
        second.goto(first.url)
        second.wait_for_selector("#names button")
        for page, start, end in (first, SNOUT, ASIDE), (second, TAIL, (0.9, 0.2)):
            drag(page, locate(page, start), locate(page, end))
            saved = read_result(page, table)[0]
        np.testing.assert_allclose(saved, pixels(ASIDE, (0.9, 0.2)), atol=2)
        np.testing.assert_allclose(saved, pixels(*second.evaluate("animal.points")), atol=0.01)
        assert "changed elsewhere" in second.inner_text("#status")
        assert "changed elsewhere" not in first.inner_text("#status")


def test_a_restored_prediction_is_shown_and_can_be_undone(correcting, tracks, table):
    with correcting(tracks) as page:
        drag(page, locate(page, SNOUT), locate(page, ASIDE))
        corrected = read_result(page, table)
        page.reload()
        page.click("#restore")
        np.testing.assert_array_equal(read_result(page, table), tracks.xy[:, 0])
        assert page.evaluate("shownPoints(animal)") == [SNOUT, TAIL]
        page.keyboard.press("z")
        np.testing.assert_array_equal(read_result(page, table), corrected)


def test_a_table_that_another_program_has_changed_is_named(correcting, tracks, table):
    with correcting(tracks) as page:
        table.write_text(mine := table.read_text() + "my note")
        drag(page, locate(page, SNOUT), locate(page, ASIDE))
        for _ in range(2):  # the message outlasts a reload
            page.wait_for_selector("#unwritten:has-text('are saved, but the tables lack them')")
            assert "clip_landmarks.csv' was changed" in page.inner_text("#unwritten")
            assert "not saved" not in page.inner_text("body")
            page.reload()
        assert table.read_text() == mine
        table.rename(table.with_name("mine.csv"))
        page.wait_for_selector("#names button")
        drag(page, locate(page, TAIL), locate(page, (0.9, 0.2)))
        page.wait_for_selector("#unwritten", state="hidden")
        np.testing.assert_allclose(read_result(page, table)[0], pixels(ASIDE, (0.9, 0.2)), atol=2)


@pytest.mark.parametrize("animals", [1, 2])
def test_a_swap_is_offered_only_within_an_arena(correcting, tracks, table, animals):
    arenas = [
        {"name": "a", "circle": {"x": 500, "y": 200, "radius": 150}},
        {"name": "b", "circle": {"x": 500, "y": 700, "radius": 300}, "animals": animals},
    ]
    regions = parse_regions({"width": SIDE, "height": SIDE, "regions": arenas})
    poses = [[(450, y), (550, y)] for y in (200, 600, 800)[: 1 + animals]]
    xy = np.tile(np.float32(poses), (LENGTH, 1, 1, 1))
    names = tuple(regions.individuals)
    in_arenas = replace(tracks, xy=xy, scores=None, regions=regions, individuals=names)
    with correcting(in_arenas) as page:
        assert page.is_visible("#swap") == (animals > 1)
        if animals > 1:
            assert page.locator("#first option").all_inner_texts() == ["b_1", "b_2"]
            page.select_option("#first", label="b_2")
            assert page.locator("#second option").all_inner_texts() == ["b_1"]
            page.click("#swap")
            page.wait_for_selector("#status:has-text('Swapped b_2 and b_1')")
            np.testing.assert_array_equal(Tracks.load(table).xy, xy[:, [0, 2, 1]])


def test_an_old_tab_says_where_to_go_after_a_restart(browser, tracks, table):
    OutputFolder(table.parent, []).write("clip", tracks, [])
    server = create_server(PAGE, ResultSession(table).handle_request)
    with opened_in(browser, server) as page:
        page.wait_for_selector("#names button")
        server.secret = "of_the_next_start"
        page.reload()
        assert "a new address each time that it starts" in page.inner_text("body")
        assert server.secret not in page.content()


def test_enter_places_only_where_the_keys_have_aimed(labelling):
    with labelling() as (page, session):
        for point in SNOUT, TAIL:
            page.mouse.click(*locate(page, point))
        page.keyboard.press("ArrowUp")
        for t in 0, 5, 0:  # the shown frame, one without points, and one with
            type_frame(page, t)
            page.keyboard.press("Enter")
            page.wait_for_function(f"t === {t} && !isLoading")
            page.keyboard.press("Enter")
            assert_labels(page, session, SNOUT, TAIL)
        for key in "Shift+ArrowUp", "Enter":  # like a click, it moves only a chosen point
            page.keyboard.press(key)
        assert "To move snout" in page.inner_text("#status")
        for key in "1", "Shift+ArrowDown", "Enter":  # nor does it put one point on another
            page.keyboard.press(key)
        assert_labels(page, session, SNOUT, TAIL)
        for key in "1", "ArrowDown", "Shift+ArrowUp", "Enter":
            page.keyboard.press(key)
        assert_labels(page, session, [0.75, 0.5 - 10 / 256], TAIL)


def test_no_edit_reaches_a_frame_that_is_being_left(labelling):
    with labelling(suggested=[[SNOUT, TAIL]]) as (page, session):
        held = []
        page.route("**/points/0/1", lambda route: held.append(route), times=1)
        for key in ".", "g", "x", "e", "ArrowUp", "Enter":
            page.keyboard.press(key)
        page.mouse.click(*locate(page, ASIDE))
        page.click("#accept")
        page.evaluate("request('state')")
        held[0].continue_()
        page.wait_for_function("t === 1")
        assert page.evaluate("request('state')")["labelled"] == []
        assert not session.empty
        for _ in range(2):  # a key that is held down
            page.keyboard.down("x")
        assert page.locator("#names small").all_inner_texts() == ["hidden", "suggested"]


def test_a_click_on_another_suggestion_selects_it(labelling):
    with labelling(suggested=[[SNOUT, TAIL]]) as (page, session):
        page.mouse.click(*locate(page, TAIL))
        assert "tail" in page.inner_text("#names [aria-pressed=true]")
        page.evaluate("pendingSaves")
        assert not session.file.exists()
        page.mouse.click(*locate(page, TAIL))
        assert_labels(page, session, None, TAIL)


def test_nothing_is_placed_or_lost_in_the_striped_part(labelling):
    outside = [0.5, 0.1]
    with labelling(recorded=[[0, 0.2], [1, 1]], suggested=[[SNOUT, outside]]) as (page, session):
        page.keyboard.press("g")
        assert_labels(page, session, SNOUT, None)
        page.mouse.click(*locate(page, outside))
        assert "outside the recording" in page.inner_text("#status")
        page.keyboard.press("Control+z")
        assert_labels(page, session, SNOUT, None)
        for key in "ArrowUp", "Enter", "z":
            page.keyboard.press(key)
        assert_labels(page, session, SNOUT, None)
        page.keyboard.press("z")
        page.evaluate("pendingSaves")
        assert not session.file.exists()


def test_enter_adds_the_point_whose_name_was_typed(labelling):
    with labelling() as (page, session):
        page.mouse.click(*locate(page, SNOUT))
        page.click("summary")
        page.fill("#new-name", "paw")
        page.keyboard.press("Enter")
        page.wait_for_selector("#edit-status:has-text('Added paw')")
        page.keyboard.press("Enter")
        assert_labels(page, session, SNOUT, None, None)
        assert read_labels(session.file).names == (*NAMES, "paw")
