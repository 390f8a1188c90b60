"""DeepLabCut tables written by pandas, and projects read through their config.yaml."""

import pickle
import sys

import cv2
import h5py
import numpy as np
import pandas as pd
import pytest
import yaml

from components.data.formats.detect_format import read_labels
from components.data.media.video_writer import write_video
from components.datasets.frames import Frames
from zoo.tracking.parts.readers.deeplabcut import DeepLabCut
from zoo.tracking.parts.readers.video import Video

LEVELS = ["scorer", "individuals", "bodyparts", "coords"]


def make_table(points, video="v1", scorer="me"):
    """Return the table of {(individual,) body part: (T, 2)}."""
    columns = {
        (scorer, *key, axis): np.array(xy, float)[:, k]
        for key, xy in points.items()
        for k, axis in enumerate("xy")
    }
    table = pd.DataFrame(columns)
    table.columns.names = LEVELS if table.columns.nlevels == 4 else [LEVELS[0], *LEVELS[2:]]
    images = [("labeled-data", video, f"img{t}.png") for t in range(len(table))]
    return table.set_axis(pd.MultiIndex.from_tuples(images))


def write_folder(root, points, video="v1", scorer="me", suffix=".h5"):
    folder = root / "labeled-data" / video
    folder.mkdir(parents=True, exist_ok=True)
    table = make_table(points, video, scorer)
    for *_, name in table.index:
        cv2.imwrite(str(folder / name), np.zeros((32, 48), np.uint8))
    file = folder / f"CollectedData_{scorer}{suffix}"
    if suffix == ".h5":
        table.to_hdf(file, key="df_with_missing")
    else:
        table.to_csv(file)
    return file


@pytest.mark.slow
@pytest.mark.parametrize("form", ["fixed", "table", "csv", "excel"])
@pytest.mark.parametrize("seed", range(4))
def test_random_tables_read_back(seed, form, tmp_path):
    rng = np.random.default_rng(seed)
    individuals = [("a",), ("b",)] if seed % 2 else [()]
    names = [f"pärt_{k}" for k in range(rng.integers(2, 6))]
    points = {}
    for key in ((*who, name) for who in individuals for name in names):
        points[key] = rng.integers(0, 4000, (5, 2)) / 4
        if key[-1] != names[0]:
            points[key][rng.random(5) < 0.3] = np.nan
    table = make_table(points)
    if form == "fixed":  # columns of several types are stored in several blocks
        table = table.astype(dict.fromkeys(table.columns[1::3], np.float32))
    table = table.iloc[:, rng.permutation(table.shape[1])]
    if seed >= 2 or form == "table":
        table.index = ["\\".join(parts) for parts in table.index]
    path = tmp_path / ("a.h5" if form in ("fixed", "table") else "a.csv")
    if form == "excel":
        table.to_csv(path, sep=";", decimal=",", encoding="utf-16")
    elif form == "csv":
        table.to_csv(path)
    else:
        table.to_hdf(path, key="keypoints", format=form)
    labels = read_labels(path)
    assert (sorted(labels.names), len(labels.files)) == (names, 5 * len(individuals))
    for row, (file, individual) in enumerate(zip(labels.files, labels.row_individuals)):
        folder, _, image = file.rpartition("/")
        assert folder == "labeled-data/v1"
        who = (individual,) if individual else ()
        expected = [points[(*who, name)][int(image[3])] for name in labels.names]
        xy = np.where(labels.visible[row, :, None], labels.xy[row], np.nan)
        np.testing.assert_array_equal(xy, expected)


def test_a_project_follows_its_config(tmp_path):
    root, nose, tail = tmp_path / "project", [[1, 2]] * 2, [[3, 4]] * 2
    write_folder(root, {("nose",): nose, ("tail",): tail, ("removed",): nose})
    write_folder(root, {("nose",): tail}, suffix=".csv")
    write_folder(root, {("nose",): tail}, scorer="ann")
    write_folder(root, {("nose",): nose}, "v2", suffix=".csv")
    write_folder(root, {("nose",): [[np.nan] * 2]}, "v3")
    for path in (tmp_path / "server/v1.mp4", root / "videos/v2.mp4"):
        write_video(path, [np.zeros((32, 48, 3), np.uint8)] * 2, 25)
    videos = [str(tmp_path / "server/v1.mp4"), r"C:\lab\videos\v2.mp4", "/gone/v3.mp4"]
    config = {"scorer": "me", "bodyparts": ["tail", "nose"], "skeleton": [["nose", "tail"]]}
    config["video_sets"] = {video: {"crop": "0, 48, 0, 32"} for video in videos}
    (root / "config.yaml").write_text(yaml.safe_dump(config))
    reader = DeepLabCut(raw=str(root / "config.yaml"), autocrop=False)
    clips = {clip.name: clip for clip in reader.clips()}
    assert sorted(clips) == ["labelled/v1", "labelled/v2", "v1", "v2"]
    assert (reader.keypoint_names, reader.edges) == (("tail", "nose"), ((1, 0),))
    assert clips["labelled/v1"].xy[0].tolist() == [[3, 4], [1, 2]]
    assert clips["labelled/v2"].visible[0].tolist() == [0, 2]
    for cause in ("CollectedData_ann.h5", "v3' has no labels", "removed", "no video '/gone/v3"):
        assert cause in " ".join(reader.notes)


def test_individuals_share_a_skeleton_without_unique_parts(tmp_path):
    points = {("a", "nose"): [[1, 2]] * 2, ("b", "nose"): [[3, 4]] * 2}
    file = write_folder(tmp_path, points | {("single", "corner"): [[0, 0]] * 2})
    config = (
        "multianimalproject: true\nbodyparts: MULTI!\nmultianimalbodyparts: [nose]\nskeleton:\n"
    )
    (tmp_path / "config.yaml").write_text(config)
    reader = DeepLabCut(raw=str(tmp_path), autocrop=False)
    assert [clip.xy[0].tolist() for clip in reader.clips()] == [[[1, 2]], [[3, 4]]]
    assert "corner" in reader.notes[0]
    with pytest.warns(UserWarning, match="corner"):
        data = Frames(root=str(file.parent), image_size=16, annotations=str(file))
    assert data.keypoint_names == ("a_nose", "b_nose")


def test_each_crop_gets_the_animal_that_it_shows(tmp_path):
    x = np.linspace(20, 140, 24).round()
    paths = {"a": np.stack([x, 0 * x + 25], 1), "b": np.stack([x[::-1], 0 * x + 95], 1)}
    file = write_folder(tmp_path, {(who, "body"): xy for who, xy in paths.items()})
    for t in range(24):
        image = np.full((120, 160), 200, np.uint8)
        for xy in paths.values():
            cv2.ellipse(image, xy[t].astype(int).tolist(), (10, 5), 0, 0, 360, 30, -1)
        cv2.imwrite(str(file.with_name(f"img{t}.png")), image)
    clips = list(Video(raw=str(file.parent), annotations=str(file)).clips())
    assert sorted(clip.xy[:, 0].tolist() for clip in clips) == [p.tolist() for p in paths.values()]
    for clip in clips:
        assert np.abs(clip.boxes[:, :2] + clip.boxes[:, 2:] / 2 - clip.xy[:, 0]).max() < 15


def test_predictions_of_two_animals_annotate_their_video(tmp_path):
    write_video(tmp_path / "m.mp4", [np.zeros((32, 48, 3), np.uint8)] * 2, 25)
    table = make_table({("a", "nose"): [[1, 2]] * 2, ("b", "nose"): [[3, 4]] * 2})
    table.reset_index(drop=True).to_csv(tmp_path / "a.csv")
    reader = Video(raw=str(tmp_path / "m.mp4"), annotations=str(tmp_path / "a.csv"), autocrop=False)
    assert [clip.xy[1].tolist() for clip in reader.clips()] == [[[1, 2]], [[3, 4]]]


def test_joined_tables_and_repeated_rows(tmp_path):
    file = write_folder(tmp_path, {("nose",): [[1, 2], [3, 4]]}, suffix=".csv")
    text = file.read_text()
    file.write_text("My labels\n" + text + text.replace("v1", "v2"))
    assert read_labels(file).xy[:, 0, 0].tolist() == [1, 3, 1, 3]
    file.write_text(text + text)
    with pytest.raises(ValueError, match="matches 2 times"):
        Video(raw=str(file.parent), annotations=str(file))
    file.write_text("".join(text.splitlines(keepends=True)[:3]))
    with pytest.raises(ValueError, match=r"no frame of .* is labelled"):
        DeepLabCut(raw=str(tmp_path))


@pytest.mark.parametrize("suffix", [".h5", ".csv"])
def test_half_a_point_is_an_error(suffix, tmp_path):
    file = write_folder(tmp_path, {("nose",): [[1, 2], [3, np.nan]]}, suffix=suffix)
    with pytest.raises(ValueError, match=r"row.*nose"):
        read_labels(file)


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore::pandas.errors.PerformanceWarning")
@pytest.mark.parametrize("where", ["root", "dataset", "vlen", "binary", "objects"])
def test_no_pickle_runs_code(where, tmp_path):
    path, marker = tmp_path / "a.h5", tmp_path / "marker"
    make_table({("nose",): [[1, 2]]}).astype(object).to_hdf(path, key="df_with_missing")
    assert read_labels(path).xy.tolist() == [[[1, 2]]]
    payload = f"cos\nmkdir\n(V{marker.as_posix()}\ntR.".encode()
    with h5py.File(path, "r+") as file:
        values = file["df_with_missing/block0_values"]
        if where == "objects":
            values[0] = np.frombuffer(payload, np.uint8)
        elif where == "binary":
            values.attrs["note"] = np.bytes_(pickle.dumps(0, 2)[:-1] + payload)
        else:
            node = file if where == "root" else values
            node.attrs["note"] = payload if where == "vlen" else np.bytes_(payload)
    with pytest.raises(ValueError, match=r"it contains os\.mkdir"):
        read_labels(path)
    assert not marker.exists()


def test_only_hdf5_needs_the_extra(tmp_path, monkeypatch):
    files = [write_folder(tmp_path, {("nose",): [[1, 2]]}, suffix=s) for s in (".csv", ".h5")]
    for module in ("pandas", "tables"):
        monkeypatch.setitem(sys.modules, module, None)
    assert read_labels(files[0]).names == ("nose",)
    with pytest.raises(ValueError, match="pip install pandas tables"):
        read_labels(files[1])


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("<a>" * 99 + "</a>" * 99, "no keypoints"),
        ('<!DOCTYPE a [<!ENTITY b "c">]><a/>', "entities"),
    ],
)
def test_imglab_limits(text, cause, tmp_path):
    (tmp_path / "a.xml").write_text(text)
    with pytest.raises(ValueError, match=cause):
        read_labels(tmp_path / "a.xml")
