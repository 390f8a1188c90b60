"""keypoint-zoo predict: interruptions, gaps, several animals."""

import csv
import json
from dataclasses import replace
from functools import partial

import numpy as np
import pytest
import torch

import zoo
from components.data.formats.regions import parse_regions
from components.data.media.frame_iterators import iter_video_frames
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_video
from components.data.store.writer import prepare
from components.datasets.puppets import Puppets
from components.visualization.landmarks import draw_landmarks, write_names
from registry.errors import ConfigError
from registry.raw import About, RawClip
from tests.support.tiny.tracks import make_tracks
from tests.support.zoo_packages import loadable_package
from zoo.cli import main
from zoo.tracking.inference import predict_files
from zoo.tracking.inference.chain.pose import PoseEstimator
from zoo.tracking.inference.crops.prepared import assign_individuals
from zoo.tracking.inference.predict_files import predict_to_files
from zoo.tracking.results.result_files import draw_tracks, marker_reference_size

LENGTH, SIDE = 40, 32


@pytest.fixture(scope="module")
def model(tmp_path_factory):
    return loadable_package(tmp_path_factory.mktemp("prediction") / "tiny")


@pytest.fixture(scope="module")
def clip(tmp_path_factory):
    """A video of noise, 40 frames of 64 x 48 pixels."""
    file = tmp_path_factory.mktemp("prediction") / "clip.avi"
    rng = np.random.default_rng(0)
    write_video(file, [rng.integers(0, 256, (48, 64, 3), np.uint8) for _ in range(LENGTH)], 20)
    return file


def read_rows(table):
    with open(table) as file:
        return list(csv.DictReader(file))


def test_what_cannot_be_written_is_said_before_anything_is_read(model, clip, tmp_path, monkeypatch):
    with pytest.raises(ConfigError, match=r"there is no format 'exel'\. There are csv, tidy"):
        next(predict_to_files(model, [clip], tmp_path / "out", formats=["exel"]))
    monkeypatch.setattr("importlib.util.find_spec", lambda name: None)
    with pytest.raises(ConfigError, match=r"'nwb' needs .*pip install .*ndx-pose"):
        next(predict_to_files(model, [clip], tmp_path / "out", formats=["nwb"]))
    assert not (tmp_path / "out").exists()


def test_points_of_small_animals_do_not_cover_them():
    """They are 60 pixels long; for one that fills the picture, a point is 40 wide."""
    given = replace(make_tracks(), names=["0", "1"], edges=[])
    given.xy[..., 1, :] = given.xy[..., 0, :] + (60, 0)
    frame = np.zeros((900, 1600, 3), np.uint8)
    size = marker_reference_size(given)
    assert size == 180
    drawn = draw_tracks(frame, given, 7, size, trail=0).max(axis=2)
    places = given.xy[7, 0].astype(int)
    assert (drawn[places[:, 1], places[:, 0]] == 255).all()
    assert 20 < (drawn > 0).sum() < 100


def test_an_empty_region_bears_its_name():
    region = {"name": "007", "rectangle": {"left": 100, "top": 100, "right": 300, "bottom": 300}}
    regions = parse_regions({"width": 400, "height": 400, "regions": [region]})
    given = replace(make_tracks(), regions=regions, individuals=["007"])
    given = replace(given, xy=np.full_like(given.xy, np.nan))
    drawn = draw_tracks(np.zeros((400, 400, 3), np.uint8), given, 0, 0)
    y, x = np.nonzero(drawn[..., 2] > 128)  # the outline has no blue
    assert 100 < x.min() < x.max() < 140
    assert 100 < y.min() < y.max() < 125


def test_a_file_that_is_no_video_is_said_first_and_raised_last(model, clip, tmp_path, capsys):
    (tmp_path / "bad.mp4").write_bytes(b"no video at all" * 99)
    results = predict_to_files(model, [clip, tmp_path / "bad.mp4"], tmp_path / "out")
    assert next(results).frames == LENGTH
    assert "bad.mp4 is left out" in capsys.readouterr().err
    with pytest.raises(OSError, match=r"bad\.mp4' cannot be opened as a video"):
        next(results)


# ------------------------------------------------------------------------ interruptions


@pytest.mark.slow
@pytest.mark.parametrize(("prepared", "steps"), [(False, [8] * 5), (True, [8, 8, 8, 4, 8, 2])])
def test_an_interruption_costs_one_batch(model, clip, tmp_path, monkeypatch, prepared, steps):
    given = clip
    if prepared:
        prepare(Pieces(clip), given := tmp_path / "set", origin={"reader": "test", "options": {}})
    (whole,) = predict_to_files(model, [given], tmp_path / "whole", batch_size=8)
    assert len(VideoReader(whole.drawn[0])) == LENGTH
    counts = []
    predict_batch = PoseEstimator.estimate

    def counted(self, images):
        if sum(counts) == 24 and stops:
            raise KeyboardInterrupt
        counts.append(len(images))
        return predict_batch(self, images)

    monkeypatch.setattr(PoseEstimator, "estimate", counted)
    stops = True
    with pytest.raises(KeyboardInterrupt):
        list(predict_to_files(model, [given], tmp_path / "cut", batch_size=8))
    *_, left = sorted((tmp_path / "cut").iterdir())
    with left.open("ab") as file:
        file.write(b"torn")  # a kill in the middle of a write
    stops = False
    (result,) = predict_to_files(model, [given], tmp_path / "cut", batch_size=8)
    assert counts == steps
    assert result.table.read_bytes() == whole.table.read_bytes()
    assert {path.name for path in (tmp_path / "cut").iterdir()} - {
        "clip_doubtful.csv",  # of several individuals
        "clip_tracks.npz",
    } == {"clip_landmarks.csv", "clip_landmarks.mp4"}


@pytest.mark.slow
def test_threads_change_neither_order_nor_points(model, clip, tmp_path):
    [alone] = predict_to_files(model, [clip], tmp_path / "alone", batch_size=3, video=False)
    before = torch.get_num_threads()
    torch.set_num_threads(3)
    try:
        [several] = predict_to_files(model, [clip], tmp_path / "several", batch_size=3, video=False)
        assert torch.get_num_threads() == 3
    finally:
        torch.set_num_threads(before)
    assert several.table.read_text() == alone.table.read_text()


@pytest.mark.slow
def test_points_are_drawn_on_their_own_frame(model, tmp_path, monkeypatch):
    """A white square moves by 4 pixels a frame, and so do the points that are said to be found."""
    frames = np.zeros((30, 96, 160, 3), np.uint8)
    for t, frame in enumerate(frames):
        frame[40:48, 4 * t + 12 : 4 * t + 20] = 255
    write_video(tmp_path / "square.avi", frames, 20)
    count, seen = len(zoo.load(model).keypoints["names"]), [0]

    def predict_batch(_, images):
        at = np.arange(seen[0], seen[0] + len(images))
        seen[0] += len(images)
        xy = np.stack((4.0 * at + 15.5, np.full(len(at), 43.5), np.ones(len(at))), -1)
        peaks = np.repeat(xy[:, None, None], count, 1).astype("f4")
        return peaks, None

    monkeypatch.setattr(PoseEstimator, "estimate", predict_batch)
    [result] = predict_to_files(model, [tmp_path / "square.avi"], tmp_path / "out", batch_size=7)
    drawn = np.stack(list(VideoReader(result.drawn[0]))).astype(int)
    assert len(drawn) == 30
    for t, frame in enumerate(drawn):
        coloured = np.ptp(frame, axis=-1) > 60  # all but the square, black and grey
        newest = np.nonzero(coloured.any(axis=0))[0].max()  # the trail lies behind
        square = np.nonzero((frame.min(axis=-1) > 200).any(axis=0))[0].min()  # its left side
        assert abs(newest - square - 5) <= 1, t  # in the next frame it is 4 pixels further


@pytest.mark.slow
def test_each_recording_has_its_own_table(model, tmp_path):
    videos = {"a/cam.mp4": 8, "a/other.mp4": 9, "b/cam.mp4": 12}
    for name, frames in videos.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        write_video(tmp_path / name, np.zeros((frames, 64, 64, 3), np.uint8), 20)
    paths, sets = [str(tmp_path / name) for name in videos], [tmp_path / "one", tmp_path / "two"]
    assert main(["prepare", "images", str(tmp_path), "--out", str(sets[0]), "--workers", "0"]) == 0
    assert main(["prepare", "video", *paths, "--out", str(sets[1]), "--workers", "0"]) == 0
    expected = {"cam_landmarks.csv": 8, "other_landmarks.csv": 9, "b_cam_landmarks.csv": 12}
    for number, given in enumerate((paths, sets[:1], sets[1:])):
        found = predict_to_files(model, given, tmp_path / f"out_{number}", video=False)
        assert {each.table.name: each.frames for each in found} == expected
    assert main(["prepare", "video", paths[0], paths[0], "--out", str(tmp_path / "three")]) == 2


@pytest.mark.slow
def test_points_of_another_model_are_not_taken(model, clip, tmp_path):
    (whole,) = predict_to_files(model, [clip], tmp_path / "out", video=False)
    table = whole.table.read_bytes()
    (tmp_path / "out/clip_landmarks.unfinished").write_bytes(bytes(2000))
    (again,) = predict_to_files(model, [clip], tmp_path / "out", video=False)
    assert again.table.read_bytes() == table
    assert not again.drawn


# ------------------------------------------------------------------------ time and individuals


def test_individuals_of_clips():
    """Whoever comes when others are away continues the track that ended nearest."""
    spans = [(0, 10), (0, 10), (5, 20), (12, 30), (13, 15), (16, 18)]
    ways = [(1, 2), (3, 4), (9, 8), (4.5, 3), (1, 2), (7, 5)]
    places = [np.array([[x, 0], [y, 0]], float) for x, y in ways]
    assert list(assign_individuals(spans, places)) == [0, 1, 2, 1, 0, 0]


class Pieces:
    """Three clips of one recording: two on the left, one after the other, and one on the right."""

    about = About(title="test", origin="here", licence="none", layout="nothing")
    image_size, lossless, own_recordings = SIDE, True, False
    keypoint_names, edges, flip_pairs = (), (), ()
    spans = (("a", 2, 10, 0), ("b", 5, 25, 24), ("c", 20, 30, 0))

    def __init__(self, file):
        self.file = file

    def clips(self):
        for name, start, end, left in self.spans:
            yield RawClip(
                name=name,
                images=partial(iter_video_frames, self.file, range(start, end)),
                split="train",
                file=str(self.file),
                frames=[f"{t:06d}" for t in range(start, end)],
                boxes=np.tile([left, 4, 40, 40], (end - start, 1)),
            )


def test_a_recording_of_several_clips_is_one_table_with_gaps(model, clip, tmp_path):
    prepare(Pieces(clip), tmp_path / "set", origin={"reader": "test", "options": {}})
    (result,) = predict_to_files(model, [tmp_path / "set"], tmp_path / "out", formats=["npz"])
    assert (result.frames, result.absent) == (LENGTH, 12)
    with np.load(result.files[0]) as found:
        xy = found["xy"]
    seen = np.isfinite(xy).all(axis=(2, 3))
    assert seen[:, 0].nonzero()[0].tolist() == [*range(2, 10), *range(20, 30)]
    assert seen[:, 1].nonzero()[0].tolist() == list(range(5, 25))
    assert ((xy[5:25, 1, :, 0] >= 23) & (xy[5:25, 1, :, 0] <= 65)).all()
    rows = read_rows(result.table)
    assert len(rows) == 2 * LENGTH
    assert "width" not in rows[0]
    assert [rows[n]["individual"] for n in (0, 1)] == ["1", "2"]
    assert len(VideoReader(result.drawn[0])) == LENGTH


def test_no_gap_is_filled_between_two_clips(model, clip, tmp_path, monkeypatch):
    monkeypatch.setattr("zoo.tracking.results.continuity._find_jumps", lambda *_: [])
    prepare(Pieces(clip), tmp_path / "set", origin={"reader": "test", "options": {}})
    tracks = zoo.predict(model, tmp_path / "set", fill_gaps=20)
    assert not tracks.filled.any()
    assert [(each.frame, each.individuals) for each in tracks.doubtful] == [(20, (0,))]


def test_smoothing_takes_away_jumps_and_says_by_how_much():
    given = make_tracks()
    given.xy[9, 0, 0] += 50  # for one frame
    smooth, moved = given.smoothed(3)
    np.testing.assert_allclose(smooth.xy[8:11, 0, 0, 0], [18, 20, 21])
    assert np.isnan(smooth.xy[4:6]).all()
    np.testing.assert_allclose(smooth.xy[7, 0], given.xy[7, 0])
    assert 50 / 20 < moved < 90 / 20
    same, nothing = make_tracks().smoothed(1)
    np.testing.assert_array_equal(same.xy, make_tracks().xy)
    assert nothing == 0


def test_json_of_the_command(model, clip, tmp_path, capsys):
    words = ["predict", str(model), str(clip), "--out", str(tmp_path), "--smooth", "5", "--json"]
    assert main([*words, "--format", "tidy", "coco"]) == 0
    captured = capsys.readouterr()
    (row,) = json.loads(captured.out)
    assert row["smoothed"] > 0
    assert [file.rpartition("/")[2] for file in row["files"]] == [
        "clip_landmarks_tidy.csv",
        "clip_landmarks.json",
    ]
    assert "smoothing moved them by" in captured.err


@pytest.mark.slow
def test_points_of_low_score_are_left_out(clip, tmp_path):
    def table(name, *options):
        out = tmp_path / name
        words = ["predict", "keypointgan-puppets", str(clip), "--out", str(out), "--no-video"]
        assert main([*words, *options]) == 0
        rows = read_rows(out / "clip_landmarks.csv")
        names = [key.removesuffix("_score") for key in rows[0] if key.endswith("_score")]
        return np.array(
            [
                [[float(r[f"{n}_{a}"] or "nan") for a in ("x", "y", "score")] for n in names]
                for r in rows
            ]
        )

    every = table("every")
    limit = float(np.median(every[..., 2]))
    some = table("some", "--min-score", str(limit))
    is_low = every[..., 2] < limit - 1e-4  # the table has four digits
    assert 0.3 < is_low.mean() < 0.6
    assert np.isnan(some[is_low][:, :2]).all()
    is_high = every[..., 2] > limit + 1e-4
    np.testing.assert_array_equal(some[is_high], every[is_high])


@pytest.mark.slow
def test_bfloat16_is_used_where_it_is_fast_and_hardly_moves_points(tmp_path, monkeypatch, capsys):
    puppets, clip = Puppets(image_size=64, split="test", clips=1), tmp_path / "clip.avi"
    write_video(clip, [puppets.image(t) for t in range(4)], 20)

    def points(name, **options):
        [result] = predict_to_files("fomm-puppets", [clip], tmp_path / name, video=False, **options)
        return np.array(
            [
                [float(v) for k, v in row.items() if k[-2:] in ("_x", "_y")]
                for row in read_rows(result.table)
            ]
        )

    exact = points("exact")
    monkeypatch.setattr(predict_files, "fast_bfloat16", lambda device, backward: False)
    np.testing.assert_array_equal(points("emulated", amp=True), exact)
    assert "--amp is ignored" in capsys.readouterr().err
    monkeypatch.setattr(predict_files, "fast_bfloat16", lambda device, backward: True)
    assert 0 < np.abs(points("fast", amp=True) - exact).mean() < 0.1


def test_a_name_has_an_even_rim_and_hides_no_point():
    grey, points = np.full((64, 160, 3), 128, np.uint8), np.array([[10.0, 30], [30, 30]])
    plain = draw_landmarks(grey, points)
    named = draw_landmarks(grey, points, names=["right_hind_paw", "1"])
    dark, light = (
        np.flatnonzero(ink.all(axis=2).any(axis=0)) for ink in (named < 100, named > 160)
    )
    assert 0 <= dark[-1] - light[-1] <= 2
    np.testing.assert_array_equal(named[30, 30], plain[30, 30])


@pytest.mark.parametrize(
    ("shape", "name", "count", "is_written"),
    [
        ((120, 160), "left_shoulder", 15, False),
        ((240, 320), "left_shoulder", 15, True),
        ((480, 640), "B12", 96, True),  # the wells of a plate
        ((270, 1920), "arena 10", 10, True),
    ],
)
def test_names_are_left_out_only_if_they_would_hide_the_picture(shape, name, count, is_written):
    black = np.zeros((*shape, 3), np.uint8)
    write_names(black, [(name, [x, 50]) for x in range(0, shape[1], shape[1] // count)][:count])
    assert black.any() == is_written


def test_names_of_near_points_stand_below_each_other():
    black, points = np.zeros((96, 160, 3), np.uint8), np.array([[10.0, 30], [10, 31]])
    one, two = (
        (draw_landmarks(black, points, names=names)[:, 14:] > 0).sum()
        for names in (["nose"], ["nose", "nose"])
    )
    assert two == pytest.approx(2 * one, rel=0.05)
