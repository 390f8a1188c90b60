"""The time, the entries and the distance in zones, for paths whose values are known."""

import csv
from dataclasses import replace

import numpy as np
import pytest

from components.data.formats.frame_names import FrameNames
from components.data.formats.regions import parse_regions
from tests.support.cases import for_each
from zoo.results.doubtful_frames import find_doubts
from zoo.results.output_folder import OutputFolder
from zoo.results.tracks import Tracks
from zoo.results.zones import find_crossings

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
    assert by_zone(tracks, "seconds")["right"] == [pytest.approx(0.1 + 0.25)]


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
