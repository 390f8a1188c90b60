"""Arenas and zones are drawn in a real browser, and the guide measures four arenas."""

import copy
import re
import shlex
from contextlib import closing, contextmanager
from pathlib import Path

import numpy as np
import pandas
import pytest

import zoo
from components.data.formats.regions import read_regions
from components.data.media.video_writer import write_video
from components.data.synthetic.rodents.body import KEYPOINT_NAMES
from components.data.synthetic.rodents.scenes import Scene
from tests.support.browser import opened_in
from tests.support.paths import ROOT
from tests.support.tiny.colour_animals import draw, make_model
from zoo.cli import main
from zoo.cli.web_server import create_server
from zoo.tracking.annotate.regions import PAGE, RegionSession

SIDE, LENGTH, FPS, ENTERS = 272, 160, 30, (0, 30, 50, 0)
WALL = 4
CORNERS = SIDE * np.array([(0, 0), (1, 0), (0, 1), (1, 1)])


def film_arenas(path, seed, length):
    """Write a video of four arenas; return each mouse's trunk (T, 4, 2), NaN before it enters."""
    scenes = [Scene((seed, n), (SIDE, SIDE), length, (72, 72), (1, 1)) for n in range(4)]
    trunks = np.full((length, 4, 2), np.nan)

    def render(t):
        image = np.empty((2 * SIDE, 2 * SIDE, 3), np.uint8)
        for n, (scene, (x, y)) in enumerate(zip(scenes, CORNERS)):
            if t < ENTERS[n]:
                assert scene._backdrop  # so that the copy shares it
                scene = copy.copy(scene)
                scene._order = []  # the animals to draw
            else:
                trunks[t, n] = scene.points(t)[0, KEYPOINT_NAMES.index("trunk")] + CORNERS[n]
            image[y : y + SIDE, x : x + SIDE] = scene.render(t).image
        return image

    write_video(path, map(render, range(length)), FPS)
    return trunks


class Pointer:
    """Moves the mouse in pixels of the recording."""

    def __init__(self, page, width):
        page.wait_for_function("document.getElementById('status').textContent")
        self.page, self.box = page, page.locator("canvas").bounding_box()
        self.scale = self.box["width"] / width

    def locate(self, x, y):
        return self.box["x"] + (x + 0.5) * self.scale, self.box["y"] + (y + 0.5) * self.scale

    def to(self, x, y):
        self.page.mouse.move(*self.locate(x, y))

    def drag(self, *points):
        self.to(*points[0])
        self.page.mouse.down()
        for point in points[1:]:
            self.to(*point)
        self.page.mouse.up()

    def wait(self, text="Saved to"):
        self.page.locator("#status", has_text=text).wait_for()


def test_a_session_refuses_what_would_lose_regions(tmp_path):
    write_video(video := tmp_path / "clip.mp4", [np.zeros((40, 60, 3), np.uint8)] * 3, 25)
    first, second = (RegionSession(video, tmp_path / "rig.yaml") for _ in range(2))
    change = {"revision": "", "regions": [{"name": "a", "circle": {"x": 9, "y": 9, "radius": 9}}]}
    first.handle_request("/regions", change)
    with pytest.raises(ValueError, match="changed elsewhere"):
        second.handle_request("/regions", {"revision": "", "regions": []})
    assert second.handle_request("/state", None)["regions"][0]["name"] == "a"
    write_video(video, [np.zeros((40, 80, 3), np.uint8)] * 3, 25)
    with pytest.raises(ValueError, match="has 80 x 40 pixels"):
        RegionSession(video, tmp_path / "rig.yaml")
    with pytest.raises(ValueError, match=r"must end in \.yaml"):
        RegionSession(video, video)


def test_the_slider_says_where_its_frames_lie(tmp_path):
    write_video(video := tmp_path / "clip.mp4", [np.zeros((40, 60, 3), np.uint8)] * 141, 2)
    captions = RegionSession(video, tmp_path / "rig.yaml").handle_request("/state", None)[
        "captions"
    ]
    assert captions[::7] == ["near frame 0, at 0:00:00", "near frame 140, at 0:01:10"]


@pytest.mark.slow
def test_regions_are_drawn_changed_and_removed(browser, tmp_path):
    write_video(video := tmp_path / "clip.mp4", [np.zeros((200, 300, 3), np.uint8)] * 3, 25)
    session = RegionSession(video, file := tmp_path / "rig.yaml")

    def saved():
        pointer.wait()
        return {r.name: (r.animals, r.shape, r.values) for r in read_regions(file).regions}

    with closing(session), opened_in(browser, create_server(PAGE, session.handle_request)) as page:
        pointer = Pointer(page, 300)
        page.locator("#time").fill("2")
        page.locator("#caption", has_text="near frame 2, at 0:00:00").wait_for()
        page.click("#arena")
        pointer.drag((90, 80), (10, 20))
        page.click("#circle")
        pointer.drag((150, 50), (180, 90))
        page.click("#polygon")
        for corner in ((20, 120), (120, 120), (70, 190), (20, 120)):
            pointer.drag(corner)
        page.locator(".animals").nth(2).fill("3")
        page.locator(".name").nth(0).fill("<b>é")
        page.keyboard.press("Enter")
        expected = {
            "<b>é": (1, "rectangle", (10, 20, 90, 80)),
            "arena2": (1, "circle", (150, 50, 50)),
            "arena3": (3, "polygon", (20, 120, 120, 120, 70, 190)),
        }
        assert saved() == expected
        page.click("#move")
        pointer.drag((50, 50), (150, 50))
        pointer.wait("Not saved: the regions")
        page.click("#undo")
        assert saved() == expected
        page.reload()
        pointer = Pointer(page, 300)
        page.click("#move")
        pointer.drag((150, 30), (220, 40))
        pointer.drag((90, 80), (100, 100))
        page.locator(".remove").nth(2).click()
        assert saved() == {
            "<b>é": (1, "rectangle", (10, 20, 100, 100)),
            "arena2": (1, "circle", (220, 60, 50)),
        }


@pytest.mark.slow
def test_zones_are_drawn_in_an_arena_and_a_name_is_saved_as_it_is_typed(browser, tmp_path):
    write_video(video := tmp_path / "clip.mp4", [np.zeros((200, 300, 3), np.uint8)] * 3, 25)
    session = RegionSession(video, file := tmp_path / "rig.yaml")
    with closing(session), opened_in(browser, create_server(PAGE, session.handle_request)) as page:
        pointer = Pointer(page, 300)
        page.click("#arena")
        pointer.drag((10, 10), (150, 190))
        pointer.drag((150, 10), (290, 190))
        assert "make them zones" in page.inner_text("#border")
        for row in range(2):
            page.locator(".kind").nth(row).select_option("zone")
        pointer.wait()
        assert not page.is_visible("#border")
        halves = read_regions(file)
        assert [zone.values for zone in halves.zones] == [(10, 10, 150, 190), (150, 10, 290, 190)]
        assert halves.regions == ()

        page.locator(".remove").nth(1).click()
        page.locator(".kind").select_option("arena")
        page.click("#zone")
        page.click("#circle")
        pointer.drag((80, 100), (110, 100))
        page.locator(".width").nth(1).fill("12.5")
        page.locator(".name").nth(1).fill("")
        page.keyboard.type("centre")  # the cursor stays in the field
        pointer.wait()
    [arena], [zone] = read_regions(file).regions, read_regions(file).zones
    assert arena.values == (10, 10, 150, 190)
    assert (zone.name, zone.values, zone.width_cm) == ("centre", (80, 100, 30), 12.5)


@pytest.fixture(scope="module")
def walk(tmp_path_factory):
    """One animal, whose centre is at x = 30 + 4 t in frame t, at 25 frames per second."""
    video = tmp_path_factory.mktemp("walk") / "clip.mp4"
    poses = [[(44 + 4 * t, 100), (16 + 4 * t, 100)] for t in range(60)]
    write_video(video, [draw(pose, (300, 200)) for pose in poses], 25)
    return video


@pytest.fixture
def drawing(browser, walk, tmp_path):
    """Open the page on `walk`; yield it, its pointer and a function that lists the saved shapes."""

    @contextmanager
    def open_page():
        session = RegionSession(walk, tmp_path / "rig.yaml")

        def saved():
            page.evaluate("saving")
            if not session.file.exists():
                return {}
            content = read_regions(session.file)
            return {r.name: (r.animals, r.values) for r in (*content.regions, *content.zones)}

        server = create_server(PAGE, session.handle_request)
        with closing(session), opened_in(browser, server) as page:
            yield page, Pointer(page, 300), saved

    return open_page


LEFT, RIGHT = (20, 40, 120, 160), (180, 40, 240, 160)


@pytest.mark.slow
def test_two_zones_without_an_arena_give_the_times_of_one_animal(drawing, walk, tmp_path):
    with drawing() as (page, pointer, saved):
        pointer.drag(LEFT[:2], LEFT[2:])
        assert "First choose" in page.inner_text("#note")
        assert saved() == {}
        page.click("#zone")
        for box in LEFT, RIGHT:
            pointer.drag(box[:2], box[2:])
        assert saved() == {"zone1": (0, LEFT), "zone2": (0, RIGHT)}
    tracks = zoo.predict(make_model(), walk, regions=tmp_path / "rig.yaml")
    assert tracks.xy.shape[1] == 1
    seconds = pandas.DataFrame(tracks.measure_zones()).set_index("zone").seconds
    assert seconds.to_dict() == pytest.approx({"anywhere": 2.4, "zone1": 23 / 25, "zone2": 15 / 25})


@pytest.mark.slow
def test_an_arena_becomes_a_zone(drawing):
    with drawing() as (page, pointer, saved):
        page.click("#arena")
        for box in LEFT, RIGHT:
            pointer.drag(box[:2], box[2:])
        page.locator(".kind").first.select_option("zone")
        assert saved() == {"zone1": (0, LEFT), "zone2": (0, RIGHT)}
        assert "arena2 has become a zone too" in page.inner_text("#note")
        page.keyboard.press("Control+z")
        assert saved() == {"arena1": (1, LEFT), "arena2": (1, RIGHT)}

        page.click("#zone")
        pointer.drag((190, 50), (220, 80))  # so the second one is a true arena
        before = saved()
        page.locator(".kind").first.select_option("zone")
        pointer.wait("make all regions zones")
        assert saved() == before
        page.locator(".kind").nth(1).select_option("zone")
        assert [animals for animals, _ in saved().values()] == [0, 0, 0]


@pytest.mark.slow
def test_a_slip_of_the_mouse_leaves_no_shape(drawing):
    with drawing() as (page, pointer, saved):
        page.click("#zone")
        for tool, end in ("rectangle", (54, 54)), ("rectangle", (150, 52)), ("circle", (53, 50)):
            page.click(f"#{tool}")
            pointer.drag((50, 50), end)
            assert "too small" in page.inner_text("#note")
        page.click("#polygon")
        for corner in (20, 20), (100, 100), (180, 180), (20, 20):  # on one line
            pointer.drag(corner)
        assert "too small" in page.inner_text("#note")
        page.click("#rectangle")
        pointer.drag(LEFT[:2], LEFT[2:])
        assert saved() == {"zone1": (0, LEFT)}

        page.click("#move")
        pointer.drag(LEFT[2:], (23, 43))
        assert "zone1 stays as it was" in page.inner_text("#note")
        pointer.to(70, 100)
        page.mouse.down()
        pointer.to(170, 100)
        page.keyboard.press("Escape")
        page.mouse.up()
        page.fill(".name", "left")
        assert saved() == {"left": (0, LEFT)}


@pytest.mark.slow
def test_a_double_click_closes_a_polygon_and_the_keys_undo(drawing):
    with drawing() as (page, pointer, saved):
        page.click("#zone")
        page.click("#polygon")
        for corner in (20, 20), (120, 20), (200, 90):
            pointer.drag(corner)
        assert "not saved until you close it" in page.inner_text("#status")
        page.keyboard.press("Control+z")  # the last corner
        page.mouse.dblclick(*pointer.locate(70, 90))
        first = {"zone1": (0, (20, 20, 120, 20, 70, 90))}
        assert saved() == first
        for corner in (20, 120), (120, 120), (70, 190):
            pointer.drag(corner)
        page.mouse.dblclick(*pointer.locate(20, 120))  # which begins no further one
        pointer.wait()
        assert list(saved()) == ["zone1", "zone2"]
        for expected in first, {}, {}:
            page.keyboard.press("Control+z")
            assert saved() == expected


@pytest.mark.slow
def test_a_stored_file_opens_unchanged_and_keeps_its_kinds(drawing, tmp_path):
    (file := tmp_path / "rig.yaml").write_text(
        text := "width: 300\nheight: 200\nregions:\n"
        "- {name: zone1, animals: 2, rectangle: {left: 20, top: 40, right: 120, bottom: 160}}\n"
        "- {name: dish, circle: {x: 220, y: 100, radius: 50.25}}\n"
        "zones:\n- {name: food, width_cm: 2, polygon: [[30, 50], [38, 50], [38, 58], [30, 58]]}\n"
    )
    before = read_regions(file)
    with drawing() as (page, pointer, saved):
        assert file.read_text() == text
        page.click("#zone")
        pointer.drag((200, 90), (230, 120))
        assert saved()["zone2"] == (0, (200, 90, 230, 120))
    after = read_regions(file)
    assert (after.regions, after.zones[:1]) == (before.regions, before.zones)


@pytest.mark.exhaustive
def test_the_guide_gives_the_true_time_in_the_centre_of_four_arenas(browser, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("clips").mkdir()
    trunks = film_arenas("clips/one.mp4", 0, LENGTH)
    session = RegionSession("clips/one.mp4", "rig.yaml")
    with closing(session), opened_in(browser, create_server(PAGE, session.handle_request)) as page:
        pointer = Pointer(page, 2 * SIDE)
        for kind, inset in ("arena", 0), ("zone", WALL + (SIDE - 2 * WALL) / 4):
            page.click(f"#{kind}")
            for corner in CORNERS[::-1]:
                pointer.drag(corner + inset, corner + SIDE - inset)
        for row in range(4, 8):
            page.locator(".name").nth(row).fill("centre")
            page.locator(".width").nth(row).fill("20")
        pointer.wait()
    regions = read_regions("rig.yaml").regions
    trunks, corners = trunks[:, ::-1], CORNERS[::-1]
    np.testing.assert_allclose([r.values for r in regions], np.c_[corners, corners + SIDE], atol=1)

    guide = (ROOT / "docs/guides/arenas.md").read_text(encoding="utf-8")
    [command] = re.findall(r"^keypoint-zoo (predict .*)", guide, re.M)
    assert main([*shlex.split(command), "--no-video"]) == 0
    tracks = zoo.Tracks.load("results/one_landmarks.csv")
    assert tracks.individuals == ("arena1", "arena2", "arena3", "arena4")
    inside = tracks.xy - corners[:, None]
    assert not ((inside < 0) | (inside >= SIDE)).any()
    found = tracks.xy[:, :, tracks.names.index("trunk")]
    np.testing.assert_array_equal(np.isnan(found), np.isnan(trunks))

    exec(re.search(r"```python\n(.*?)```", guide, re.S)[1], {})
    table, floor = pandas.read_csv("arenas.csv"), SIDE - 2 * WALL
    whole, centre = (table[table.zone == name] for name in ("anywhere", "centre"))
    np.testing.assert_allclose(whole.seconds, (LENGTH - np.array(ENTERS[::-1])) / FPS, atol=0.01)
    depth = (floor / 4 - np.abs(trunks - corners - SIDE / 2)).min(axis=-1)  # in the centre
    seconds, measured = (depth > 0).sum(axis=0) / FPS, centre.seconds.to_numpy()
    assert seconds.sum() > 2
    # In so short a video, the few frames within a pixel or two of the border do not average out.
    unsure = (np.abs(depth) < 2).sum(axis=0) / FPS
    assert (np.abs(measured - seconds) <= 0.02 * seconds + unsure).all(), (measured, seconds)
    walked = np.nansum(np.linalg.norm(np.diff(trunks, axis=0), axis=-1), axis=0) * 40 / floor
    np.testing.assert_allclose(whole.distance_cm, walked, rtol=0.15)
