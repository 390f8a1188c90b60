"""Regions, parts of a recording, names, filled gaps and the summary, against drawn animals."""

import csv
import json
import shutil
from dataclasses import replace
from pathlib import Path

import cv2
import numpy as np
import pandas
import pytest

import zoo
from components.data.formats.detect_format import read_labels
from components.data.formats.result_formats import FORMATS
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from components.data.store.reader import FrameStore
from tests.support.tiny.colour_animals import draw, make_model
from zoo.cli import main
from zoo.tracking.annotate.result_session import ResultSession
from zoo.tracking.inference.chain.loop import Chain
from zoo.tracking.results.result_files import ResultFiles

LENGTH, SIZE = 40, (400, 240)
RIG = """\
width: 400
height: 240
regions:
  - {name: pair, animals: 2, rectangle: {left: 0, top: 0, right: 250, bottom: 130}}
  - {name: dish, circle: {x: 325, y: 70, radius: 65}}
  - {name: wedge, polygon: [[0, 135], [300, 135], [230, 240], [0, 240]]}
"""
NAMES = ("dish", "pair_1", "pair_2", "wedge")


def truth():
    """(T, 5, 2, 2) in the order of NAMES, and a stranger. The wedge is empty at first."""
    t = np.arange(LENGTH)
    paths = [(325, 35 + 2 * t), (40 + 4 * t, 35), (210 - 4 * t, 95), (60 + 3 * t, 190)]
    paths.append((290 + 2 * t, 222))  # partly in the wedge's bounding box
    centres = np.array([np.broadcast_arrays(*path) for path in paths]).transpose(2, 0, 1)
    poses = centres[:, :, None] + [(14.0, 0), (-14, 0)]
    poses[:10, 3] = poses[20:23, 0] = np.nan
    return poses


def film(path, poses):
    """A grey spine, which the model ignores, makes each animal one moving blob."""
    images = []
    for present in (frame[np.isfinite(frame[:, 0, 0])] for frame in poses):
        image = draw(present, SIZE)
        spines = cv2.polylines(0 * image, list(present.astype(np.int32)), False, [90] * 3, 5)
        images.append(cv2.copyTo(image, image[..., 0] | image[..., 1] | image[..., 2], spines))
    write_video(path, images, 25)


def without_detector():
    model = make_model()
    model.instance_detector = None
    return model


@pytest.fixture(scope="module")
def clip(tmp_path_factory):
    film(file := tmp_path_factory.mktemp("rig") / "clip.mp4", truth())
    return file


@pytest.fixture
def predict(clip, tmp_path, monkeypatch):
    """Run the command into the folder `out`, beside `clip.mp4` and `rig.yaml`."""
    monkeypatch.chdir(tmp_path)
    models = {"colours": make_model, "plain": without_detector}
    monkeypatch.setattr("zoo.models.load.load", lambda ref, **_: models[ref]())
    shutil.copy(clip, "clip.mp4")
    Path("rig.yaml").write_text(RIG)
    return lambda words, model="colours": main(["predict", model, *words.split(), "--out", "out"])


def assert_tracks(xy, expected, tolerance=1.5):
    """The two of the pair may have each other's numbers, but not in only some frames."""
    if np.nanmean(xy[:, 1, :, 1]) > np.nanmean(xy[:, 2, :, 1]):
        xy = xy[:, [0, 2, 1, 3]]
    np.testing.assert_allclose(xy, expected[:, :4], atol=tolerance)


@pytest.mark.slow
def test_every_format_has_the_regions_the_frames_and_the_filled_points(predict):
    words = "clip.mp4 --regions rig.yaml --frames 5:36:2 --fill-gaps 1 --format"
    assert predict(f"{words} {' '.join(FORMATS)}") == 0
    frames, expected = np.arange(5, 36, 2), np.full((36, 5, 2, 2), np.nan)
    expected[frames] = truth()[frames]
    expected[21, 0] = (339, 77), (311, 77)
    filled = np.zeros((36, 4, 2), bool)
    filled[21, 0] = True
    for name, (suffix, _) in FORMATS.items():
        tracks = zoo.Tracks.load(f"out/clip_landmarks{suffix}")
        if name == "nwb":  # it has a file for each
            np.testing.assert_allclose(tracks.xy[:, 0], expected[:, 0], atol=1.5)
            assert tracks.individuals == NAMES[:1]
        else:
            assert_tracks(tracks.xy, expected)
            assert tracks.individuals == NAMES, name
            np.testing.assert_array_equal(tracks.scores == 0, filled)
        if name in ("csv", "tidy", "coco", "npz"):
            np.testing.assert_array_equal(tracks.filled, filled)
        if name in ("tidy", "npz", "nwb"):
            np.testing.assert_allclose(tracks.times, np.arange(36) / 25, atol=1e-4)
    table = pandas.read_csv("out/clip_landmarks.csv")
    assert list(table.file[::4]) == [f"clip/{t:06d}" for t in frames]
    assert list(table.columns[-3:]) == ["tail_score", "head_filled", "tail_filled"]
    assert len(json.loads(Path("out/clip_landmarks.json").read_text())["images"]) == len(frames)
    tracks = zoo.Tracks.load("out/clip_landmarks.npz")
    assert tracks.regions.region_of(2).name == "pair"
    rows = tracks.to_dataframe()
    assert sorted(set(rows.frame)) == list(frames) == list(tracks.predicted_frames)
    assert set(rows.name[rows.filled]) == {"dish"}
    for suffix in (".csv", "_tidy.csv", ".json", ".npz"):  # no model may learn a guessed point
        labels = read_labels(f"out/clip_landmarks{suffix}")
        assert np.isfinite(labels.xy[..., 0]).sum() == np.isfinite(tracks.xy[..., 0]).sum() - 2
    overlay = VideoReader("out/clip_landmarks.mp4")
    assert (len(overlay), overlay.fps) == (len(frames), 12.5)
    assert overlay.read(10)[35 + 4, 140, 1] > 150  # the green body at frame 25


def test_folders_and_arrays_keep_the_numbers_of_their_frames(predict):
    images = [draw(p[np.isfinite(p[:, 0, 0])], SIZE) for p in truth()[:18]]
    Path("frames").mkdir()
    for t, image in enumerate(images):
        cv2.imwrite(f"frames/{t}.png", image[..., ::-1])
    Path("frames/9.png").write_text("not asked for, and never read")
    expected = np.full_like(truth()[:15], np.nan)
    expected[8::3] = truth()[8:15:3]
    options = {"regions": "rig.yaml", "frames": slice(8, 16, 3), "fps": 10}
    for source in ("frames", images):
        tracks = zoo.predict(make_model(), source, **options)
        assert_tracks(tracks.xy, expected)
        np.testing.assert_allclose(tracks.times[tracks.predicted], [0.8, 1.1, 1.4])
    smoothed, _ = tracks.smoothed(3)
    np.testing.assert_array_equal(smoothed.xy[11, :3], tracks.xy[11, :3])  # the median of three
    assert predict("frames --regions rig.yaml --frames 8:16:3") == 0
    drawn = {file.name for file in Path("out/frames_landmarks").iterdir()}
    assert drawn == {f"{t}_landmarks.png" for t in (8, 11, 14)}


@pytest.mark.promise("The rule for folders")
@pytest.mark.slow
def test_an_interrupted_call_resumes_only_with_the_same_regions_and_frames(predict, monkeypatch):
    step, seen = Chain.step, []

    def count(chain, frames):
        seen.append(len(frames))
        if sum(seen) > limit:
            raise KeyboardInterrupt
        return step(chain, frames)

    monkeypatch.setattr(Chain, "step", count)
    Path("rig.yaml").write_text(RIG.replace("animals: 2", "animals: 1"))
    Path("other.yaml").write_text(RIG.replace("animals: 2", "animals: 1").replace("65}", "64}"))
    words, limit = "clip.mp4 --no-video --regions rig.yaml --frames 2:", np.inf
    assert predict(words) == 0
    whole, state = (
        Path("out/clip_landmarks.csv").read_bytes(),
        Path("out/clip_landmarks.unfinished"),
    )
    seen[:], limit = [], 3 * 32
    monkeypatch.setattr("zoo.tracking.inference.search.is_thread_safe", lambda _: False)
    assert predict(words) != 0
    stored, limit = state.read_bytes()[:-5], np.inf  # the last region of frame 31 is incomplete
    for other, length in ((words, 22), (words.replace("rig", "other"), 38), (words + "39", 37)):
        seen.clear()
        state.write_bytes(stored)
        assert predict(other) == 0
        assert sum(seen) == 3 * length
        assert other != words or Path("out/clip_landmarks.csv").read_bytes() == whole


@pytest.mark.slow
def test_tracks_bear_the_names_of_the_identities(predict, capsys):
    rows = "file,individual,head_x,head_y\nclip/000012,Zoe,102,35\nclip/000012,Ann,176,95\n"
    Path("who.csv").write_text(rows + "clip/000012,=m7,110,190\nclip/000013,Zoe,106,35\n")
    words = "clip.mp4 --no-video --identities who.csv --frames 4::2"
    assert predict(f"{words} --regions rig.yaml") == 0
    assert "only a part of 'clip.mp4' is predicted" in capsys.readouterr().err
    tracks = zoo.Tracks.load("out/clip_tracks.npz")
    assert tracks.individuals == ("dish", "Ann", "Zoe", "=m7")
    np.testing.assert_allclose(tracks.xy[30], truth()[30, [0, 2, 1, 3]], atol=1.5)
    assert ",'=m7," in Path("out/clip_landmarks.csv").read_text()

    Path("who.csv").write_text(rows + "clip/000014,Eve,110,35\n")
    assert predict(f"{words} --regions rig.yaml") == 2
    assert "names Ann, Eve, Zoe in the region 'pair'" in capsys.readouterr().err

    film("clip.mp4", truth()[:, 1:3])
    film("unlabelled.mp4", truth()[:16, 1:3])
    Path("who.csv").write_text(rows)
    assert predict("clip.mp4 unlabelled.mp4 --no-video --identities who.csv") == 0
    table = pandas.read_csv("out/clip_landmarks.csv")
    assert table.groupby("individual").head_y.mean().round().to_dict() == {"Ann": 95, "Zoe": 35}
    assert not zoo.Tracks.load("out/unlabelled_landmarks.csv").individuals


@pytest.mark.slow
def test_swaps_stay_in_a_region_and_survive_a_new_prediction(predict):
    words = "clip.mp4 --regions rig.yaml --frames 6:30:2"
    assert predict(words) == 0
    session = ResultSession("out/clip_landmarks.csv")
    before = session.results.tracks
    with pytest.raises(ValueError, match="different regions"):
        session.handle_request("/swap", [0, 1, 10])
    state = session.handle_request("/swap", [1, 2, 6])
    assert (state["result"]["individuals"], state["result"]["predicted"]) == (
        list(NAMES),
        list(range(6, 30, 2)),
    )
    session.close()
    assert len(VideoReader(session.results.redraw_overlay())) == 12
    for again in (words, f"{words} --fill-gaps 2 --no-video"):
        assert predict(again) == 0
        after = ResultFiles("out/clip_landmarks.csv").tracks
        np.testing.assert_array_equal(after.xy[:, 1:3], before.xy[:, [2, 1]])
        assert after.regions == before.regions


@pytest.mark.slow
def test_a_model_without_a_detector_takes_each_region_or_its_crops(predict, capsys):
    film("clip.mp4", poses := truth()[10:])
    assert predict("clip.mp4 --regions rig.yaml", "plain") == 2
    assert "no detector to tell them apart" in capsys.readouterr().err
    words = "clip.mp4 --no-video --crop --regions rig.yaml --frames 13::4"
    assert predict(words, "plain") == 0
    tracks = zoo.Tracks.load("out/clip_tracks.npz")
    assert tracks.individuals == NAMES
    assert_tracks(tracks.xy[tracks.predicted], poses[13::4], 3)
    options = {"crop": True, "regions": "rig.yaml", "frames": slice(13, None, 4)}
    streamed = zoo.predict(without_detector(), "clip.mp4", **options)
    assert streamed.individuals == NAMES
    np.testing.assert_array_equal(streamed.xy, tracks.xy)

    Path("rig.yaml").write_text("\n".join(line for line in RIG.split("\n") if "pair" not in line))
    assert predict(words, "plain") == 0
    assert "cropped again" in capsys.readouterr().err
    assert zoo.Tracks.load("out/clip_landmarks.csv").individuals == ("dish", "wedge")
    whole = zoo.predict(without_detector(), "clip.mp4", regions="rig.yaml", frames=range(13, 20))
    np.testing.assert_allclose(whole.xy[13:, 0], poses[13:20, 0], atol=4)


@pytest.mark.slow
def test_prepare_crops_the_animals_of_each_region(predict, capsys):
    film("clip.mp4", poses := truth()[10:])
    Path("labels.csv").write_text("file,head_x,head_y,tail_x,tail_y\nclip/000020,164,190,136,190\n")
    words = "prepare video clip.mp4 --out set --size 48 --workers 0 --regions rig.yaml"
    words = [*words.split(), "--set", "annotations=labels.csv"]
    assert main(words) == 0
    store = FrameStore("set")
    names = [store.name(clip) for clip in range(len(store.lengths))]
    assert names == ["clip/dish/1", "clip/pair/1", "clip/pair/2", "clip/wedge/1"]
    windows = np.array([store.window(clip, 20) for clip in range(4)])
    centres = windows[:, :2] + windows[:, 2:] / 2
    assert_tracks(centres[None, :, None], poses[20:21].mean(axis=2, keepdims=True), 12)
    assert list(store.labelled) == [store.lengths[:3].sum() + 20]
    assert store.source_frame(3, 20).shape == (240, 400, 3)  # from which fit learns a detector
    assert predict("set --no-video") == 0
    assert zoo.Tracks.load("out/clip_landmarks.csv").individuals == NAMES
    assert main(words) == 0
    Path("rig.yaml").write_text(RIG.replace("65}", "64}"))
    assert main(words) == 2
    assert "was prepared with other regions" in capsys.readouterr().err
    assert predict("set --regions rig.yaml") == 2
    assert "was not prepared with these regions" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("small.mp4 --regions rig.yaml", "has 250 x 140 pixels, but the regions are of"),
        ("small.png --regions rig.yaml", "has 250 x 140 pixels, but the regions are of"),
        ("clip.mp4 --regions rig.yaml --individuals 4", "Leave out --individuals"),
        ("clip.mp4 --regions none.yaml", "there is no file of regions"),
        ("clip.mp4 --frames 140:", "has only the frames 0 to 39"),
        ("clip.mp4 --frames 20:10", "a stop above it"),
        ("clip.mp4 --frames 20", "is not START:STOP"),
        ("clip.mp4 --fill-gaps -1", "must be a number of frames"),
    ],
)
def test_a_mistake_gets_one_error_and_no_result(predict, capsys, words, message):
    write_video("small.mp4", [draw([])] * 2, 25)
    cv2.imwrite("small.png", draw([]))
    assert predict(words) != 0
    assert message in capsys.readouterr().err
    assert not list(Path("out").glob("*"))


@pytest.mark.slow
def test_regions_called_by_numbers_and_a_part_of_a_damaged_video(predict):
    Path("rig.yaml").write_text(
        RIG.replace("pair, animals: 2", "1").replace("dish", "2").replace("wedge", "3")
    )
    film("whole.mkv", truth())
    data = Path("whole.mkv").read_bytes()
    Path("cut.mkv").write_bytes(data[: len(data) * 4 // 5])
    assert predict("cut.mkv --regions rig.yaml --frames 1:5 --no-video") == 0
    assert zoo.Tracks.load("out/cut_tracks.npz").individuals == ("1", "2", "3")
    with pytest.warns(UserWarning, match="damaged or cut short"):
        tracks = zoo.predict(make_model(), "cut.mkv", regions="rig.yaml", frames=slice(3, None, 5))
    assert 0 < len(tracks.predicted_frames) < 8
    np.testing.assert_allclose(tracks.xy[3, 1], truth()[3, 0], atol=1.5)


def test_only_short_inner_gaps_are_filled_and_in_proportion_to_time():
    x = np.array([np.nan, 0, np.nan, np.nan, 8, np.nan, np.nan, np.nan, 1, np.nan])
    xy = np.broadcast_to(x[:, None, None, None], (10, 1, 1, 2))
    times = np.array([0, 1, 2, 4, 5, 6, 7, 8, 9, 10.0])
    tracks = zoo.Tracks(["nose"], [], list("abcdefghij"), xy, None, "", times=times).fill_gaps(2)
    x[2:4] = 2, 6
    np.testing.assert_array_equal(tracks.xy[:, 0, 0, 1], x)
    assert np.flatnonzero(tracks.filled).tolist() == [2, 3]
    with pytest.raises(ValueError, match="not tracked"):
        replace(tracks, xy=xy.repeat(2, axis=1), tracked=False).fill_gaps(2)


def read_summary():
    with open("out/predict_summary.tsv", newline="") as file:
        return [tuple(row.values())[:5] for row in csv.DictReader(file, delimiter="\t")]


@pytest.mark.slow
def test_a_folder_of_videos_stands_for_each_and_the_summary_names_the_worst_region(predict):
    Path("week").mkdir()
    for name, absent in ("day 10", 1), ("day 2", None):
        poses = np.array([[[(54, 40), (26, 40)], [(154, 40), (126, 40)]]] * 4, float)
        images = [
            draw(each[:1] if absent == t else each, (200, 80)) for t, each in enumerate(poses)
        ]
        write_video(f"week/{name}.mp4", images, 25)
    arenas = [
        {"name": name, "rectangle": {"left": x, "top": 0, "right": x + 99, "bottom": 79}}
        for name, x in (("a", 0), ("=b", 100))
    ]
    Path("two.yaml").write_text(json.dumps({"width": 200, "height": 80, "regions": arenas}))
    assert predict("week --regions two.yaml --no-video") == 0
    table = pandas.read_csv("out/predict_summary.tsv", sep="\t", keep_default_na=False)
    assert list(zip(table.name, table.worst_region)) == [("day 10", "'=b"), ("day 2", "")]
    sources = [Path(each.source).name for each in zoo.predict_recordings(make_model(), "week")]
    assert sources == ["day 2.mp4", "day 10.mp4"]
    with pytest.raises(FileNotFoundError, match="in quotes"):
        zoo.predict(make_model(), "week/day")


@pytest.mark.slow
def test_the_summary_lists_the_worst_first_also_after_further_calls(predict):
    for name, num_absent in (("good", 0), ("=half", 5), ("empty", 10)):
        poses = truth()[:10, 1:2]
        poses[2 : 2 + num_absent] = poses[: num_absent // 10 * 2] = np.nan
        film(f"{name}.mp4", poses)
    Path("bad.mp4").write_text("no video")
    options = "--individuals 1 --no-video --fill-gaps 9"
    assert predict(f"good.mp4 {options}") == 0
    assert not Path("out/predict_summary.tsv").exists()
    expected = [
        ("bad", "", "", "", ""),
        ("empty", "10", "0.0000", "0", "no"),
        ("'=half", "10", "0.5000", "0", "no"),
        ("good", "10", "1.0000", "0", "no"),
    ]
    for _ in range(2):
        assert predict(f"good.mp4 =half.mp4 bad.mp4 empty.mp4 {options}") == 7
        assert read_summary() == expected
    film("bad.mp4", truth()[:12, 3:4])
    Path("out/empty_landmarks.csv").unlink()
    assert predict(f"bad.mp4 {options}") == 0
    assert read_summary() == [("bad", "12", "0.1667", "0", "no"), *expected[2:]]
    Path("out/predict_summary.tsv").write_text("name\tmy note\n")
    assert predict(f"good.mp4 {options}") == 0
    assert Path("out/predict_summary_edited_1.tsv").read_text() == "name\tmy note\n"
