"""Files of tracks, read back with the libraries of the tools that they are for."""

import json
import tracemalloc
from dataclasses import replace

import numpy as np
import pytest

from components.data.formats.frame_names import FrameNames
from components.data.formats.result_formats import FORMATS, write_result
from components.data.media.video_writer import write_video
from registry.instances import PossibleIdSwitch
from registry.io.folders import sha256
from tests.support.tiny.tracks import make_tracks
from zoo.tracking.results.output_folder import OutputFolder
from zoo.tracking.results.tracks import Tracks, to_labels


def write_file(folder, name, tracks):
    file = folder / f"clip_landmarks{FORMATS[name][0]}"
    write_result(to_labels(tracks), name, file)
    assert [path.name for path in folder.iterdir()] == [file.name]
    return file


@pytest.mark.parametrize("individuals", [1, 2])
@pytest.mark.parametrize("name", ["dlc", "dlc-h5"])
def test_deeplabcut(name, individuals, tmp_path):
    import pandas

    tracks = make_tracks(individuals)
    file = write_file(tmp_path, name, tracks)
    levels = list(range(3 + (individuals > 1)))
    if name == "dlc":
        table = pandas.read_csv(file, header=levels, index_col=0)
    else:
        table = pandas.read_hdf(file)
        with pandas.HDFStore(file, "r") as store:  # older pandas cannot read a table without it
            assert store.get_storer("df_with_missing").attrs.pandas_version == "0.15.2"
    wanted = ["scorer", "individuals", "bodyparts", "coords"]
    assert list(table.columns.names) == [n for n in wanted if individuals > 1 or n != "individuals"]
    loaded = table.to_numpy().reshape(12, individuals, 2, 3)
    np.testing.assert_allclose(loaded[..., :2], tracks.xy, atol=1e-4)
    seen = ~np.isnan(tracks.xy[..., 0])
    np.testing.assert_allclose(loaded[..., 2][seen], tracks.scores[seen], atol=1e-6)


@pytest.mark.filterwarnings("default")
@pytest.mark.parametrize("name", ["dlc", "dlc-h5", "slp", "sleap-h5", "nwb"])
@pytest.mark.slow
def test_movement_reads_them(name, tmp_path):
    from movement.io import load_poses

    tracks = make_tracks()
    file = write_file(tmp_path, name, tracks)
    if name == "nwb":
        loaded = load_poses.from_nwb_file(file)
    elif name.startswith("dlc"):
        loaded = load_poses.from_dlc_file(file, fps=20)
    else:
        loaded = load_poses.from_sleap_file(file, fps=20)
    position = loaded.position.transpose("time", "individual", "keypoint", "space")
    assert list(loaded["keypoint"].values) == tracks.names
    np.testing.assert_allclose(position.values[:, :1], tracks.xy, atol=1e-3)


@pytest.mark.filterwarnings("default")
@pytest.mark.slow
def test_sleap_io_reads_them(tmp_path):
    import sleap_io

    tracks = make_tracks(2)
    for name, load in (("slp", sleap_io.load_slp), ("sleap-h5", sleap_io.load_analysis_h5)):
        (tmp_path / name).mkdir()
        labels = load(str(write_file(tmp_path / name, name, tracks)))
        assert labels.skeletons[0].node_names == tracks.names
        assert labels.skeletons[0].edge_inds == tracks.edges
        np.testing.assert_allclose(labels.numpy()[:12], tracks.xy, atol=1e-3)


@pytest.mark.filterwarnings("default")
@pytest.mark.slow
def test_pynwb_reads_it(tmp_path):
    import ndx_pose
    from pynwb import NWBHDF5IO

    tracks = make_tracks()
    with NWBHDF5IO(str(write_file(tmp_path, "nwb", tracks)), "r", load_namespaces=True) as file:
        objects = file.read().objects.values()
        (loaded,) = (one for one in objects if isinstance(one, ndx_pose.PoseEstimation))
        for at, name in enumerate(tracks.names):
            series = loaded.pose_estimation_series[name]
            assert series.rate == tracks.fps
            np.testing.assert_allclose(series.data, tracks.xy[:, 0, at], atol=1e-3)


def test_coco_tools_read_it(tmp_path, capsys):
    from pycocotools.coco import COCO

    tracks = make_tracks(2)
    loaded = COCO(str(write_file(tmp_path, "coco", tracks)))
    capsys.readouterr()
    assert len(loaded.getImgIds()) == 12
    assert loaded.loadCats(1)[0]["skeleton"] == [[1, 2]]
    image = loaded.loadImgs(loaded.getImgIds())[7]
    assert image["file_name"] == "clip/000007"
    first, second = loaded.loadAnns(loaded.getAnnIds(image["id"]))
    for one, xy in zip((first, second), tracks.xy[7]):
        np.testing.assert_allclose(np.reshape(one["keypoints"], (2, 3))[:, :2], xy)


def test_tables_and_numpy(tmp_path):
    import pandas

    tracks = make_tracks(2)
    for name in ("tidy", "csv", "npz"):
        (tmp_path / name).mkdir()
    tidy = pandas.read_csv(write_file(tmp_path / "tidy", "tidy", tracks))
    assert len(tidy) == 12 * 2 * 2
    row = tidy[(tidy.file == "clip/000007") & (tidy.individual == 2) & (tidy.keypoint == "tail")]
    assert row[["time", "x", "y"]].to_numpy().tolist() == [[0.35, 23.25, 13.0]]
    wide = pandas.read_csv(write_file(tmp_path / "csv", "csv", tracks))
    assert list(wide.columns[:3]) == ["file", "individual", "nose_x"]
    assert wide.tail_x[15] == 23.25
    assert wide.nose_x.isna().sum() == 2
    with np.load(write_file(tmp_path / "npz", "npz", tracks)) as loaded:
        np.testing.assert_array_equal(loaded["xy"], tracks.xy)
        assert loaded["names"].tolist() == tracks.names


def test_coco_has_sizes_and_no_absent_animals(tmp_path, capsys):
    from pycocotools.coco import COCO

    tracks = replace(make_tracks(2), sizes=np.tile((64, 48), (12, 1)))
    tracks.xy[8, 1, 0] = np.nan
    file = write_file(tmp_path, "coco", tracks)
    coco = COCO(str(file))
    capsys.readouterr()
    assert {(image["width"], image["height"]) for image in coco.imgs.values()} == {(64, 48)}
    assert [len(coco.getAnnIds(i)) for i in range(1, 13)] == [2] * 4 + [1] * 2 + [2] * 6
    written = json.loads(file.read_text())
    assert [a.pop("track_id") for a in written["annotations"]] == [1, 2] * 4 + [2] * 2 + [1, 2] * 6
    assert coco.anns[16]["keypoints"] == [0, 0, 0, 22.25, 14, 2]


@pytest.mark.parametrize("name", ["csv", "tidy", "dlc"])
def test_no_name_becomes_a_formula(name, tmp_path):
    import pandas

    tracks = replace(make_tracks(), names=["=1+1", "@a"], frames=FrameNames("-clip", 12))
    cells = pandas.read_csv(write_file(tmp_path, name, tracks), header=None, dtype=str)
    texts = set(cells.fillna("").to_numpy().ravel())
    assert not [text for text in texts if text.startswith(("=", "+", "-", "@"))]
    assert any(text.startswith("'=1+1") for text in texts)


@pytest.mark.parametrize(("individuals", "tracker"), [(1, ""), (2, "_el")])
def test_deeplabcut_files_are_named_after_video_and_scorer(individuals, tracker, tmp_path):
    import pandas

    tracks = make_tracks(individuals)
    OutputFolder(tmp_path, []).write("clip", tracks, ["dlc", "dlc-h5", "tidy"])
    assert (tmp_path / "clip_landmarks_dlc.csv").is_file()
    (csv_file,), (h5_file,) = ((tmp_path / name).iterdir() for name in ("dlc", "dlc-h5"))
    header = list(range(2 + individuals))
    tables = pandas.read_csv(csv_file, header=header, index_col=0), pandas.read_hdf(h5_file)
    for file, table in zip((csv_file, h5_file), tables):
        assert file.stem == "clip" + table.columns[0][0] + tracker
        assert file.name.split("DLC_")[0] == "clip"
        np.testing.assert_allclose(table.to_numpy().reshape(12, -1, 2, 3)[..., :2], tracks.xy)


@pytest.mark.filterwarnings("default")
@pytest.mark.slow
def test_nwb_has_a_file_per_animal_with_its_timestamps_and_video(tmp_path):
    from movement.io import load_poses
    from pynwb import NWBHDF5IO

    times = np.cumsum([0] + [0.05] * 5 + [0.1] * 6)
    video = str(tmp_path / "clip.mp4")
    tracks = replace(make_tracks(2), times=times, sizes=np.tile((64, 48), (12, 1)), source=video)
    (outdated := tmp_path / "clip_landmarks_individual3.nwb").write_bytes(b"of an earlier run")
    earlier = {outdated.name: sha256(outdated)}
    _, *files = OutputFolder(tmp_path, []).write("clip", tracks, ["nwb"], earlier=earlier)
    assert [file.name for file in files] == ["clip_landmarks.nwb", "clip_landmarks_individual2.nwb"]
    assert set(tmp_path.glob("*.nwb")) == set(files)
    for index, file in enumerate(files):
        position = load_poses.from_nwb_file(file).position.to_numpy()
        np.testing.assert_allclose(position[..., 0].swapaxes(1, 2), tracks.xy[:, index])
        with NWBHDF5IO(str(file), "r") as io:
            pose = io.read().processing["behavior"]["PoseEstimation"]
            np.testing.assert_array_equal(pose.pose_estimation_series["nose"].timestamps, times)
            assert list(pose.original_videos) == list(pose.source_video.external_file) == [video]
            assert pose.dimensions[:].tolist() == [[64, 48]]


@pytest.mark.filterwarnings("default")
@pytest.mark.slow
def test_unknown_times_are_not_invented(tmp_path):
    import pandas
    from movement.io import load_poses
    from pynwb import NWBHDF5IO

    tracks = replace(make_tracks(), fps=None, times=None)
    _, tidy, npz, nwb = OutputFolder(tmp_path, []).write("clip", tracks, ["tidy", "npz", "nwb"])
    assert pandas.read_csv(tidy).time.isna().all()
    with np.load(npz) as arrays:
        assert "times" not in arrays
        assert np.isnan(arrays["fps"])
    with NWBHDF5IO(str(nwb), "r") as io:
        series = io.read().processing["behavior"]["PoseEstimation"].pose_estimation_series["nose"]
        assert series.timestamps is None
        assert np.isnan(series.rate)
    position = load_poses.from_nwb_file(nwb).position.to_numpy()
    np.testing.assert_allclose(position[..., 0].swapaxes(1, 2), tracks.xy[:, 0])


def test_tidy_times_resolve_very_high_rates(tmp_path):
    import pandas

    tracks = replace(make_tracks(), fps=30_000.0, times=None)
    times = pandas.read_csv(write_file(tmp_path, "tidy", tracks)).time[::2]
    np.testing.assert_allclose(times * 30_000, np.arange(12), atol=0.01)


@pytest.mark.filterwarnings("default")
@pytest.mark.slow
def test_sleap_files_find_their_video_from_another_folder(tmp_path, monkeypatch):
    import sleap_io

    monkeypatch.chdir(tmp_path)
    write_video("clip.mp4", np.zeros((12, 48, 64, 3), np.uint8), 20)
    tracks = make_tracks(2)
    tracks.xy[10:] = tracks.xy[2, 1, 0] = np.nan
    _, slp, analysis = OutputFolder(tmp_path / "out", []).write("clip", tracks, ["slp", "sleap-h5"])
    monkeypatch.chdir("out")
    for labels in (sleap_io.load_slp(str(slp)), sleap_io.load_analysis_h5(str(analysis))):
        assert labels.video.shape[:3] == (12, 48, 64)
        points = labels.numpy(return_confidence=True)
        np.testing.assert_allclose(points[..., :2], tracks.xy)
        present = np.isfinite(tracks.xy[..., 0])
        np.testing.assert_allclose(points[..., 2][present], tracks.scores[present])


@pytest.mark.filterwarnings("default")
@pytest.mark.parametrize("name", FORMATS)
@pytest.mark.slow
def test_a_recording_without_any_point_can_be_written(name, tmp_path):
    tracks = make_tracks()
    tracks.xy[:] = np.nan
    assert write_file(tmp_path, name, tracks).stat().st_size > 0


@pytest.mark.filterwarnings("default")
@pytest.mark.parametrize("name", ["tidy", "coco", "slp", "sleap-h5"])
@pytest.mark.slow
def test_writers_hold_no_objects_per_point(name, tmp_path):
    def peak_bytes(num_frames):
        xy = np.ones((num_frames, 1, 8, 2), np.float32)
        tracks = Tracks(list("abcdefgh"), [], FrameNames("clip", num_frames), xy, None, "clip.mp4")
        tracemalloc.start()
        try:
            write_result(to_labels(tracks), name, tmp_path / "file")
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    write_result(to_labels(make_tracks()), name, tmp_path / "file")  # imports
    assert (peak_bytes(1100) - peak_bytes(100)) / (1000 * 8) < 100


def test_deeplabcut_folder_keeps_no_result_with_other_individuals(tmp_path):
    tracks = make_tracks(2)
    for result in (tracks, tracks.individual(0)):
        OutputFolder(tmp_path, []).write("clip", result, ["dlc"])
    assert [path.name for path in (tmp_path / "dlc").iterdir()] == ["clipDLC_keypoint-zoo.csv"]


@pytest.mark.slow
def test_nwb_takes_names_with_slashes_and_colons(tmp_path):
    from pynwb import NWBHDF5IO

    xy = np.arange(12, dtype=np.float32).reshape(2, 1, 3, 2)
    tracks = Tracks(["a/b", "a_b", "a:b"], [], FrameNames("clip", 2), xy, None, "clip.mp4", fps=30)
    with NWBHDF5IO(write_file(tmp_path, "nwb", tracks)) as file:
        series = file.read().processing["behavior"]["PoseEstimation"].pose_estimation_series
        for k, name in enumerate(["a_b_", "a_b", "a_b__"]):
            np.testing.assert_array_equal(series[name].data[:], xy[:, 0, k])


@pytest.mark.slow
def test_slp_describes_a_video_that_sleap_cannot_open(tmp_path, capsys):
    import sleap_io

    xy, sizes = np.ones((2, 1, 1, 2), np.float32), np.array([[64, 48]] * 2)
    source = str(tmp_path / "clip.MTS")
    write_video(source, np.zeros((2, 48, 64, 3), np.uint8), 30)
    tracks = Tracks(["nose"], [], FrameNames("clip", 2), xy, None, source, sizes, fps=30)
    write_result(to_labels(tracks), "slp", tmp_path / "clip.slp")
    video = sleap_io.load_slp(tmp_path / "clip.slp").video
    assert (video.filename, tuple(video.shape)) == (source, (2, 48, 64, 3))
    assert "Convert it to .mp4" in capsys.readouterr().err


@pytest.mark.parametrize("individuals", [1, 2])
def test_pandas_keeps_a_first_frame_without_animals(individuals, tmp_path):
    import pandas

    from components.data.formats.detect_format import read_labels

    tracks = make_tracks(individuals)
    tracks.xy[:2] = np.nan
    file = write_file(tmp_path, "dlc", tracks)
    table = pandas.read_csv(file, header=list(range(2 + individuals)), index_col=0)
    xy = table.to_numpy().reshape(-1, individuals, 2, 3)[..., :2]
    np.testing.assert_array_equal(xy, tracks.xy)
    assert np.nanmax(read_labels(file).xy) == np.nanmax(tracks.xy)


def test_doubtful_moments_are_listed_until_a_result_has_no_identities(tmp_path):
    tracks = replace(make_tracks(2), doubtful=(PossibleIdSwitch(7, (0, 1), "close, or lost"),))
    for later in (make_tracks(1), replace(make_tracks(2), tracked=False)):
        assert len(OutputFolder(tmp_path, []).write("clip", tracks, [])) == 1
        assert (tmp_path / "clip_doubtful.csv").read_text().splitlines() == [
            "frame,time,individuals,reason",
            '7,0.3500,1 2,"close, or lost"',
        ]
        OutputFolder(tmp_path, []).write("clip", later, [])
        names = {path.name for path in tmp_path.iterdir()}
        assert names == {"clip_landmarks.csv", "clip_tracks.npz"}


@pytest.mark.filterwarnings("default")
@pytest.mark.parametrize("individuals", [1, 120])
@pytest.mark.parametrize("name", ["dlc-h5", "slp", "sleap-h5"])
@pytest.mark.slow
def test_nobody_or_a_crowd_that_is_mostly_absent(name, individuals, tmp_path):
    from movement.io import load_poses

    rng = np.random.default_rng(0)
    xy = rng.uniform(0, 99, (6, individuals, 24, 2)).astype(np.float32)
    xy[rng.random(xy.shape[:2]) > 0.1] = xy[[0, -1]] = xy[:, 0] = np.nan
    tracks = Tracks([f"k{k}" for k in range(24)], [], FrameNames("clip", 6), xy, None, "clip.mp4")
    load = load_poses.from_dlc_file if name == "dlc-h5" else load_poses.from_sleap_file
    position = load(write_file(tmp_path, name, tracks)).position.to_numpy()
    np.testing.assert_array_equal(position.transpose(0, 3, 2, 1), xy)


@pytest.mark.filterwarnings("default")
@pytest.mark.slow
def test_instances_of_unrelated_images_get_no_tracks(tmp_path):
    import cv2
    import sleap_io

    images = [str(tmp_path / f"{t}.png") for t in range(12)]
    for image in images:
        cv2.imwrite(image, np.zeros((48, 64, 3), np.uint8))
    tracks = replace(make_tracks(2), source=images, fps=None, times=None, tracked=False)
    formats = ["slp", "sleap-h5", "coco"]
    _, slp, analysis, coco = OutputFolder(tmp_path, []).write("images", tracks, formats)
    labels = sleap_io.load_slp(str(slp))
    assert (labels.tracks, labels.video.filename) == ([], images)
    assert [len(frame) for frame in labels] == [2] * 4 + [1] * 2 + [2] * 6
    np.testing.assert_array_equal([instance.numpy() for instance in labels[7]], tracks.xy[7])
    np.testing.assert_array_equal(sleap_io.load_analysis_h5(str(analysis)).numpy(), tracks.xy)
    assert "track_id" not in coco.read_text()
