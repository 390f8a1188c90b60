"""The time, the entries and the distance in zones, for paths whose values are known."""

import csv
import hashlib
import runpy
from dataclasses import replace

import numpy as np
import pytest

from components.data.formats.frame_names import FrameNames
from components.data.formats.regions import parse_regions
from registry.instances import PossibleIdSwitch
from tests.support.cases import for_each
from tests.support.paths import ROOT
from zoo.tracking.results.crossings import find_crossings
from zoo.tracking.results.doubtful_frames import find_doubts
from zoo.tracking.results.output_folder import OutputFolder
from zoo.tracking.results.result_record import ResultRecord
from zoo.tracking.results.tracks import Tracks

wander = runpy.run_path(str(ROOT / "tools/docs/measure_distance.py"))["wander"]
FRAME = {"width": 200, "height": 100}


def box(name, left, right, **more):
    return {"name": name, "rectangle": dict(left=left, top=0, right=right, bottom=100), **more}


def walk(*paths, **layout):
    """Return animals of 20 pixels at these x, at 10 frames per second."""
    x = np.array(paths, np.float32).T
    xy = np.stack(np.broadcast_arrays(x[..., None] + [-10, 10], 50 + 0 * x[..., None]), axis=-1)
    regions = parse_regions({**FRAME, **layout}) if layout else None
    return Tracks(
        ["tail", "nose"],
        [],
        FrameNames("clip", len(x)),
        xy.astype(np.float32),
        None,
        "clip.mp4",
        np.tile((200, 100), (len(x), 1)),
        10.0,
        regions=regions and regions.for_tracking(),
        zones=regions.zones if regions else (),
    )


def by_zone(tracks, *keys):
    return {row["zone"]: [row[key] for key in keys] for row in tracks.measure_zones()}


def test_there_and_back_through_zones_that_overlap():
    zones = [box("left", 0, 100, width_cm=25), box("right", 100, 200), box("middle", 80, 120)]
    there = np.arange(55, 150, 10)
    tracks = walk([*there, *there[::-1]], zones=zones)
    expected = {
        "anywhere": [2.0, None, 180, 45],
        "left": [1.0, 2, 90, 22.5],
        "middle": [0.8, 2, 80, 20],
        "right": [1.0, 1, 90, 22.5],
    }
    measured = by_zone(tracks, "seconds", "entries", "distance_px", "distance_cm")
    assert measured == {zone: pytest.approx(values) for zone, values in expected.items()}


def test_neither_jitter_on_a_border_nor_a_gap_is_an_entry():
    path = [50, 99.5, 100.5, 99.5, 100.5, 120, np.nan, np.nan, 120, 90, 120]
    measured = by_zone(walk(path, zones=[box("right", 100, 200)]), "frames", "entries")
    assert measured == {"anywhere": [9, None], "right": [5, 2]}


def test_a_trunk_tells_the_place_and_uneven_times_count():
    tracks = replace(walk([95, 95, 85], zones=[box("right", 100, 200)]), names=["tail", "Trunk"])
    tracks = replace(tracks, times=np.array([0, 0.1, 0.5]))
    assert by_zone(tracks, "seconds")["right"] == [pytest.approx(0.1 + 0.4)]


@for_each(("fps", "trunk"), [(fps, trunk) for fps in (10, 30, 120) for trunk in (False, True)])
def test_noise_and_missing_points_are_no_distance(fps, trunk):
    for speed in 10, 250:
        tracks, walked = wander(fps + speed, fps, speed, 30, trunk=trunk)
        assert by_zone(tracks, "distance_px")["anywhere"] == [pytest.approx(walked, rel=0.05)]


@pytest.mark.slow
@for_each(("fps", "trunk"), [(fps, trunk) for fps in (10, 30, 120) for trunk in (False, True)])
def test_ten_minutes_of_rest_are_less_than_a_body(fps, trunk):
    tracks, _ = wander(fps, fps, 0, 600, trunk=trunk)
    assert by_zone(tracks, "distance_px")["anywhere"][0] < 60


def test_a_hidden_point_follows_an_animal_that_turns_on_the_spot():
    points = 100 + 50j + np.exp(1j * np.linspace(0, np.pi, 60))[:, None] * [-30, 0, 30]
    xy = np.stack((points.real, points.imag), axis=-1)[:, None]
    xy[5:, 0, 0] = np.nan
    tracks = walk([100] * 60, zones=[box("spot", 95, 105)])
    tracks = replace(tracks, names=["tail", "back", "nose"], xy=xy)
    assert by_zone(tracks, "frames", "distance_px")["spot"] == [60, pytest.approx(0, abs=0.5)]


def test_one_frame_far_from_the_path_is_no_distance():
    path = np.arange(20.0, 60)
    path[20] = 150
    assert by_zone(walk(path), "distance_px")["anywhere"] == [pytest.approx(39)]


def test_a_pause_is_neither_time_nor_distance_but_a_lower_rate_is():
    tracks = walk([50] * 10 + [150] * 10, zones=[box("left", 0, 100)])
    paused = replace(tracks, times=np.arange(20) / 10 + 600 * (np.arange(20) >= 10))
    measured = by_zone(paused, "seconds", "distance_px")
    assert measured == {"anywhere": pytest.approx([2, 0]), "left": pytest.approx([1, 0])}
    assert [row["start_s"] for row in paused.measure_zones(60)] == [0, 600] * 2
    slower = replace(tracks, times=np.r_[np.arange(10) / 10, 1 + 2 * np.arange(10)])
    assert by_zone(slower, "seconds")["anywhere"] == [pytest.approx(21)]


@pytest.mark.parametrize("step", [1, 3])
def test_the_jump_at_a_cut_is_no_distance(step):
    tracks = replace(walk([50] * 10 + [150] * 10), predicted_frames=np.arange(0, 20, step))
    assert by_zone(tracks, "distance_px")["anywhere"] == [pytest.approx(100)]
    cut = replace(tracks, doubtful=[PossibleIdSwitch(10 if step == 1 else 12, (0,), "a cut")])
    assert by_zone(cut, "distance_px")["anywhere"] == [0]


def test_every_seventh_frame_does_not_outlast_the_recording():
    tracks = replace(walk([50] * 16), predicted_frames=np.arange(0, 16, 7))
    assert by_zone(tracks, "frames", "seconds")["anywhere"] == [3, pytest.approx(1.6)]


def test_visits_and_bins_divide_the_sums():
    there = np.arange(55, 150, 10)
    tracks = walk([*there, *there[::-1]], zones=[box("left", 0, 100)])
    keys = "first_frame", "last_frame", "start_s", "end_s", "seconds", "distance_px"
    visits = [[row[key] for key in keys] for row in tracks.list_visits()]
    np.testing.assert_allclose(visits, [[0, 4, 0, 0.5, 0.5, 45], [15, 19, 1.5, 2, 0.5, 45]])
    keys = "start_s", "end_s", "frames", "seconds", "entries", "distance_px"
    bins = [[row[key] for key in keys] for row in tracks.measure_zones(0.45)[5:]]
    expected = [
        [0, 0.45, 5, 0.45, 1, 45],
        [0.45, 0.9, 0, 0.05, 0, 0],
        [0.9, 1.35, 0, 0, 0, 0],
        [1.35, 1.8, 3, 0.3, 1, 30],
        [1.8, 2.25, 2, 0.2, 0, 15],
    ]
    np.testing.assert_allclose(bins, expected, atol=1e-9)
    for wrong, seconds in (tracks, 0), (replace(tracks, fps=None, times=None), 1):
        with pytest.raises(ValueError, match="Give"):
            wrong.measure_zones(seconds)


def test_a_record_without_visits_keeps_the_figures_of_its_table(tmp_path, capsys):
    tracks = walk([50, 50, 10], zones=[box("=z", 0, 100)])
    table = (
        b"recording\tindividual\tregion\tzone\tframes\tseconds\tentries\tdistance_px\tdistance_cm\n"
        b"clip\t1\t\t'=z\t3\t0.300\t1\t41.500\t\n"
    )
    (tmp_path / "clip_zones.tsv").write_bytes(table)
    files = {"clip_zones.tsv": hashlib.sha256(table).hexdigest()}
    ResultRecord(tracks, ["csv"], True, files).write(tmp_path / "clip_tracks.npz")
    loaded = Tracks.load(tmp_path / "clip_tracks.npz")
    assert by_zone(loaded, "distance_px", "distance_cm") == {"=z": [41.5, None]}
    assert "Predict again" in capsys.readouterr().err
    assert by_zone(replace(loaded), "distance_px")["=z"] == [40]


def test_each_arena_has_its_own_zones_also_after_saving(tmp_path):
    arenas = [box("a", 0, 100), box("b", 100, 200)]
    zones = [box("=centre", 25, 75), box("=centre", 125, 175)]
    tracks = walk([50, 50, 10], [np.nan] * 3, regions=arenas, zones=zones)
    OutputFolder(tmp_path, []).write("clip", replace(tracks, individuals=("a", "b")), [])
    with (tmp_path / "clip_zones.tsv").open(newline="") as file:
        rows = list(csv.reader(file, delimiter="\t"))
    assert rows[1:] == [
        ["clip", "a", "a", "anywhere", "3", "0.300", "", "40.000", ""],
        ["clip", "a", "a", "'=centre", "2", "0.200", "1", "20.000", ""],
        ["clip", "b", "b", "anywhere", "0", "0.000", "", "0.000", ""],
        ["clip", "b", "b", "'=centre", "0", "0.000", "0", "0.000", ""],
    ]
    [_, visit] = (tmp_path / "clip_visits.tsv").read_text().splitlines()
    assert visit == "clip\ta\ta\t'=centre\t0\t1\t0.000\t0.200\t0.200\t20.000\t"
    minutes = [row.split("\t") for row in (tmp_path / "clip_minutes.tsv").read_text().splitlines()]
    assert minutes[1:] == [[*row[:4], "0.000", "60.000", *row[4:]] for row in rows[1:]]
    loaded = Tracks.load(tmp_path / "clip_tracks.npz")
    assert (loaded.regions, loaded.zones) == (tracks.regions, tracks.zones)


@for_each(
    ("layout", "message"),
    [
        ({}, "lacks regions and zones"),
        ({"regions": [box("a", 0, 50)], "zones": [box("z", 100, 200)]}, "lies in no region"),
        ({"zones": [box("z", 0, 50), box("Z", 100, 200)]}, "two zones of one arena"),
        ({"zones": [box("anywhere", 0, 50)]}, "stands for the whole arena"),
        ({"zones": [box("z", 0, 50, animals=2)]}, "zone 1 has the unknown key 'animals'"),
        ({"zones": [box("z", 0, 50, width_cm=0)]}, "must exceed 0"),
        ({"zones": [box("y", 0, 50, width_cm=20), box("z", 0, 50, width_cm=200)]}, "scales"),
        ({"zones": [{"name": "z", "polygon": [[0, 0], [50, 0], [0, 50], [50, 50]]}]}, "crosses"),
    ],
)
def test_a_wrong_zone_is_named(layout, message):
    with pytest.raises(ValueError, match=message):
        parse_regions({**FRAME, **layout})


def test_an_animal_that_changes_regions_is_noticed():
    arenas, gone = [box("a", 0, 100), box("b", 100, 200)], np.full(20, np.nan)
    leaves, arrives = np.r_[np.linspace(20, 90, 20), gone], np.r_[gone, np.linspace(110, 180, 20)]
    assert list(find_crossings(walk(leaves, arrives, regions=arenas))) == [("a", "b", 20)]
    far_away, always_there = np.r_[gone, [180] * 20], np.full(40, 110)
    for other in far_away, always_there:
        assert not list(find_crossings(walk(leaves, other, regions=arenas)))


def test_jumps_unsure_points_and_gaps_are_doubtful_but_speed_is_not():
    path = 20 + 8 * np.abs(np.arange(100.0) % 40 - 20)
    assert find_doubts(walk(path), 9) == []
    path[0], path[80:] = 10, np.nan  # as on a shelter that looks like the animal
    scores = np.ones((100, 1, 2), np.float32)
    scores[50, 0, 1] = 0.1
    doubts = find_doubts(replace(walk(path), scores=scores), 9)
    assert [(doubt.frame, doubt.reason) for doubt in doubts] == [
        (0, "tail and nose jump"),
        (50, "the model is unsure of nose"),
        (79, "it is lost after this frame"),
    ]
