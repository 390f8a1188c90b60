"""Random poses survive each format, and everything that takes labels takes each format."""

import json
import shutil
from dataclasses import replace

import numpy as np
import pandas as pd
import pytest

import zoo
from components.data.formats import limits, spreadsheet
from components.data.formats.detect_format import read_labels
from components.data.formats.result_formats import FORMATS
from components.data.media.recording import Recording
from components.data.media.video_writer import write_video
from components.data.store.reader import FrameStore
from tests.support.cases import for_each
from zoo.cli import main
from zoo.tracking.annotate.project import LabelProject
from zoo.tracking.inference.anchors import read_identities, select_recording
from zoo.tracking.training.labels.label_table import (
    from_normalized,
    labelled_instances,
    open_labelled,
)

KEYPOINTS = ["nose", "Rücken", "left ear", "tail_x", "=paw", "a,b"]
INDIVIDUALS = ["ann", "bob 2", "bob 10", "émil"]  # in natural order
SLOW = ("dlc-h5", "slp", "sleap-h5", "nwb")  # to import their libraries
each_format = pytest.mark.parametrize(
    "kind", [pytest.param(kind, marks=[pytest.mark.slow] * (kind in SLOW)) for kind in FORMATS]
)


def random_tracks(rng, video, count, length=8):
    """Each animal keeps to its strip of a 96 x 96 frame, and is whole in the frames 1 and 2."""
    names = rng.choice(KEYPOINTS, rng.integers(2, 5), replace=False).tolist()
    xy = rng.uniform(2, 22, (length, count, len(names), 2)).astype(np.float32)
    xy += np.arange(count)[:, None, None] * np.float32([0, 24]) + np.float32([40, 20])
    is_missing = rng.random(xy.shape[:3]) < 0.2
    is_missing |= (rng.random((length, count, 1)) < 0.2) | (rng.random((length, 1, 1)) < 0.2)
    is_missing[1:3] = False
    xy[is_missing] = np.nan
    scores = np.where(is_missing, np.nan, rng.uniform(0.1, 1, xy.shape[:3])).astype(np.float32)
    frames = [f"clip/{t:06d}" for t in range(length)]
    individuals = tuple(INDIVIDUALS[:count]) if count > 1 else ()
    return zoo.Tracks(
        names, [(0, 1)], frames, xy, scores, str(video), fps=25.0, individuals=individuals
    )


def save(tracks, folder, kind):
    tracks.save(file := folder / f"clip_landmarks{FORMATS[kind][0]}", kind)
    return file


@pytest.fixture(scope="module")
def clip(tmp_path_factory):
    """A video, with a set of its whole frames beside it."""
    video = tmp_path_factory.mktemp("formats") / "clip.mp4"
    write_video(video, [np.full((96, 96, 3), 20 * t, np.uint8) for t in range(8)], 25)
    assert prepare(video, video.with_name("set")) == 0
    return video


def prepare(video, out, *options):
    words = [str(video), "--out", str(out), "--size", "16", "--workers", "0"]
    return main(["prepare", "video", *words, "--set", "autocrop=false", *options])


@each_format
def test_random_poses_survive(kind, clip, tmp_path):
    for seed in range(6):
        tracks = random_tracks(np.random.default_rng(seed), clip, 1 + seed % 3)
        tracks = replace(tracks, calibrated=True)
        loaded = zoo.Tracks.load(save(tracks, tmp_path, kind))
        assert (loaded.names, loaded.individuals) == (tracks.names, tracks.individuals), seed
        assert [name[-6:] for name in loaded.frames] == [name[-6:] for name in tracks.frames]
        np.testing.assert_allclose(loaded.xy, tracks.xy, atol=1e-3)
        np.testing.assert_allclose(loaded.scores, tracks.scores, atol=1e-4)
        assert loaded.calibrated == (kind in ("npz", "nwb"))


@pytest.mark.slow
@each_format
def test_whatever_takes_labels_takes_the_format(kind, clip, tmp_path, capsys):
    tracks = random_tracks(np.random.default_rng(1), clip, 3)
    file, data = save(tracks, tmp_path, kind), clip.with_name("set")
    frames, animals = np.isfinite(tracks.xy).any(axis=(2, 3)).nonzero()

    def assert_same_poses(labels):
        found = [(int(name[-6:]), np.nansum(xy)) for name, xy in zip(labels.files, labels.xy)]
        expected = zip(frames, np.nansum(tracks.xy[frames, animals], axis=(1, 2)))
        np.testing.assert_allclose(sorted(found), sorted(expected), atol=0.01)

    assert prepare(clip, tmp_path / "set", f"annotations={file}") == 0
    for store in (FrameStore(tmp_path / "set"), open_labelled(data, file)[1]):
        assert_same_poses(from_normalized(store, labelled_instances(store).items()))
    project = LabelProject(data, labels=str(file))
    assert_same_poses(from_normalized(project.data, project.instances.items(), project.names))

    named = read_identities(file, tracks.names)
    anchors = select_recording(named, file, Recording(clip), 8)
    assert anchors.individuals == tracks.individuals
    assert (anchors.individual_ids.tolist(), anchors.row_places) == (
        list(animals),
        [(0, t) for t in frames],
    )

    shifted = tmp_path / "shifted.npz"
    replace(tracks, xy=tracks.xy + np.float32([0.3, 0.4])).save(shifted)
    for found, labels in ((file, shifted), (shifted, file)):
        capsys.readouterr()
        assert main(["evaluate", str(found), "--labels", str(labels), "--json"]) == 0
        values = {row["metric"]: row["value"] for row in json.loads(capsys.readouterr().out)}
        assert [values[key] for key in ("recall", "precision", "error")] == pytest.approx(
            [1, 1, 0.5], abs=0.01
        )


@pytest.mark.parametrize("kind", ["csv", "tidy", "dlc"])
def test_an_edited_table_keeps_its_frame_numbers_and_individuals(kind, clip, tmp_path):
    tracks = random_tracks(np.random.default_rng(2), clip, 3)
    file, header = save(tracks, tmp_path, kind), [0, 1, 2, 3] if kind == "dlc" else 0
    table = pd.read_csv(file, header=header, index_col=0)
    table = table[[str(name)[-1] not in "04" for name in table.index]].sample(
        frac=1, random_state=0
    )
    table.to_csv(file, sep=";", decimal=",", encoding="utf-16")
    loaded, tracks.xy[[0, 4]] = zoo.Tracks.load(file), np.nan
    assert loaded.individuals == tracks.individuals
    order = [loaded.names.index(name) for name in tracks.names]
    np.testing.assert_allclose(loaded.xy[:, :, order], tracks.xy, atol=1e-3)
    if kind == "tidy":
        np.testing.assert_allclose(loaded.times, tracks.times, atol=1e-9)


@for_each("names", [("3.0", "5.0"), ("'000003", "'000005"), ("clip/3", "5"), ("a/3", "A.mp4/05")])
def test_a_frame_keeps_its_number_in_any_spelling(names, tmp_path):
    (file := tmp_path / "a.csv").write_text("file,nose_x,nose_y\n{},3,1\n{},5,1\n".format(*names))
    x = zoo.Tracks.load(file).xy[:, 0, 0, 0]
    np.testing.assert_array_equal(x, [np.nan, np.nan, np.nan, 3, np.nan, 5])


@pytest.mark.parametrize("kind", ["csv", "tidy"])
def test_a_retyped_name_is_no_further_animal(kind, clip, tmp_path):
    tracks = random_tracks(np.random.default_rng(4), clip, 2)
    file = save(tracks, tmp_path, kind)
    file.write_bytes(file.read_bytes().replace(b",ann,", b",Ann,", 1))
    with pytest.warns(UserWarning, match="'Ann' is taken for 'ann'"):
        loaded = zoo.Tracks.load(file)
    assert loaded.individuals == tracks.individuals
    np.testing.assert_allclose(loaded.xy, tracks.xy, atol=1e-3)
    two = save(replace(tracks, individuals=("A", "a")), tmp_path, kind)
    assert sorted(zoo.Tracks.load(two).individuals) == ["A", "a"]


def test_frames_that_are_not_of_one_video_are_reported(tmp_path):
    (file := tmp_path / "a.csv").write_text("file,nose_x,nose_y\nclip/3,3,1\nclop/5,5,1\n")
    with pytest.warns(UserWarning, match="'clop/5' beside 'clip/3'"):
        assert zoo.Tracks.load(file).frames == ["clip/3", "clop/5"]


def test_identities_are_not_applied_to_a_namesake(clip, tmp_path):
    (file := tmp_path / "a.csv").write_text("file,track_id,nose_x,nose_y\nday2/clip/3,ann,3,1\n")
    videos = [tmp_path / day / clip.name for day in ("day1", "day2")]
    for video in videos:
        video.parent.mkdir()
        shutil.copyfile(clip, video)
    named = read_identities(file, ["nose"])
    found = [select_recording(named, file, Recording(video), 8).row_places for video in videos]
    assert found == [[], [(0, 3)]]


@pytest.mark.filterwarnings("ignore:.*count as hidden")
@pytest.mark.parametrize("cells", ["-1,-1,-1", "0,0,0", "-1,-1,0.01", ",,"])
def test_stand_ins_are_missing(cells, tmp_path):
    header = "scorer,a,a,a\nbodyparts,nose,nose,nose\ncoords,x,y,likelihood\n"
    (file := tmp_path / "a.csv").write_text(f"{header}0,3,4,0.5\n1,{cells}\n")
    for xy in (zoo.Tracks.load(file).xy[:, 0], read_labels(file).xy):
        np.testing.assert_array_equal(xy[:, 0], [[3, 4], [np.nan] * 2])


@pytest.mark.parametrize("kind", ["csv", "tidy", "dlc"])
def test_a_long_result_is_streamed_beyond_the_limits_of_labels(kind, clip, tmp_path, monkeypatch):
    tracks = random_tracks(np.random.default_rng(3), clip, 2, length=40)
    file = save(tracks, tmp_path, kind)
    monkeypatch.setattr(spreadsheet, "MIN_STREAMED_BYTES", 0)
    monkeypatch.delattr(spreadsheet, "read_text")
    monkeypatch.setattr(limits, "MAX_ROWS", 10)
    np.testing.assert_allclose(zoo.Tracks.load(file).xy, tracks.xy, atol=1e-3)
    with pytest.raises(limits.LimitError):
        read_labels(file)
