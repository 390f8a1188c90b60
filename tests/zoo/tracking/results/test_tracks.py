"""``Tracks`` in Python: saving, loading what was saved, and data frames."""

from dataclasses import fields, replace

import numpy as np
import pytest

import zoo
from components.data.formats.frame_names import FrameNames
from registry.errors import ConfigError
from registry.instances import PossibleIdSwitch
from tests.support.tiny.tracks import make_tracks
from zoo.tracking.results.output_folder import OutputFolder

ALL = {field.name for field in fields(zoo.Tracks) if field.init} - {"xy", "scores"}
KEPT = {  # by the end of a file's name, the fields that the docstring of `load` promises
    ".npz": ALL,
    ".csv": {"frames", "sizes"},
    "_tidy.csv": {"frames", "times", "fps"},
    ".json": {"frames", "sizes", "edges", "tracked"},
    "_dlc.csv": set(),
    "_dlc.h5": set(),
    ".slp": {"frames", "edges", "source", "fps", "tracked"},
    ".analysis.h5": {"frames", "edges", "source"},
    ".nwb": {"frames", "edges", "source", "fps", "times"},
}
SLOW = ("_dlc.h5", ".slp", ".analysis.h5", ".nwb")  # to import their libraries


def awkward_tracks(individuals, folder):
    """The first and last frames are empty, a point is missing, and a name is like a formula."""
    tracks = make_tracks(individuals)
    tracks.xy[[0, -1]] = tracks.xy[7, -1, 0] = np.nan
    return replace(
        tracks,
        names=["tail_x", "=nose"],
        source=str(folder / "clip.mp4"),
        sizes=np.tile((64, 48), (12, 1)),
        doubtful=(PossibleIdSwitch(7, (0, 1), "close"),),
    )


def assert_same(loaded, tracks, kept):
    np.testing.assert_allclose(loaded.xy, tracks.xy, atol=1e-3)
    present = np.isfinite(tracks.xy[..., 0])
    np.testing.assert_allclose(loaded.confidence[present], tracks.confidence[present], atol=1e-4)
    assert loaded.xy.dtype == np.float32
    for name in {"names", *kept}:
        actual, expected = getattr(loaded, name), getattr(tracks, name)
        if name in ("fps", "times", "sizes") and expected is not None:
            np.testing.assert_allclose(actual, expected, atol=1e-6, err_msg=name)
        else:
            assert (list(actual) if name == "frames" else actual) == expected, name


@pytest.mark.filterwarnings("default")
@pytest.mark.parametrize(
    "ending", [pytest.param(end, marks=[pytest.mark.slow] * (end in SLOW)) for end in KEPT]
)
def test_what_was_saved_is_loaded(ending, tmp_path):
    for individuals in (1, 3):
        tracks, file = awkward_tracks(individuals, tmp_path), tmp_path / f"new/result{ending}"
        tracks.save(file)
        assert_same(zoo.Tracks.load(str(file)), tracks, KEPT[ending])
    tracks.xy[:] = np.nan
    tracks.individual(0).save(file)
    assert_same(zoo.Tracks.load(file), tracks.individual(0), ())


def test_npz_keeps_the_fields_that_are_not_at_their_defaults(tmp_path):
    tracks = awkward_tracks(2, tmp_path)
    tracks = replace(tracks, tracked=False, calibrated=True, individuals=("bob", "ann"))
    tracks.save(tmp_path / "result.npz")
    assert_same(zoo.Tracks.load(tmp_path / "result.npz"), tracks, ALL)


def test_what_is_unknown_stays_unknown(tmp_path):
    tracks = replace(make_tracks(2), scores=None, fps=None, times=None, tracked=False)
    tracks.xy[4:6] = np.nan  # COCO would move an untracked instance to the first column
    for ending in (".npz", ".csv", ".json"):
        tracks.save(tmp_path / f"result{ending}")
        loaded = zoo.Tracks.load(tmp_path / f"result{ending}")
        assert_same(loaded, tracks, KEPT[ending])
        assert loaded.scores is loaded.times is loaded.sizes is None


def test_the_record_of_the_command_and_an_npz_of_release_0_3_are_loaded(tmp_path):
    tracks = awkward_tracks(2, tmp_path)
    OutputFolder(tmp_path, []).write("clip", tracks, [])
    assert_same(zoo.Tracks.load(tmp_path / "clip_tracks.npz"), tracks, ALL)
    released = ("xy", "names", "edges", "frames", "fps", "scores", "times")
    np.savez(tmp_path / "old.npz", **{name: getattr(tracks, name) for name in released})
    assert_same(zoo.Tracks.load(tmp_path / "old.npz"), tracks, released[1:5])


def test_the_format_is_the_argument_or_else_told_by_the_name(tmp_path):
    tracks = make_tracks()
    for name, format_name, start in [
        ("a.CSV", None, "file,nose_x"),
        ("a_tidy.csv", None, "file,time"),
        ("a.csv", "dlc", "scorer,"),
    ]:
        tracks.save(tmp_path / name, format_name)
        assert (tmp_path / name).read_text().startswith(start)
    with pytest.raises(ConfigError, match=r"'a\.h5' does not tell the format.*dlc-h5.*sleap-h5"):
        tracks.save(tmp_path / "a.h5")
    with pytest.raises(ConfigError, match="there is no format 'xls'"):
        tracks.save(tmp_path / "a.csv", "xls")
    with pytest.raises(ValueError, match="refers to the recording"):
        zoo.Tracks.load(tmp_path / "a.csv").save(tmp_path / "a.slp")


def test_other_files_are_refused_by_name(tmp_path):
    contents = {
        "empty.csv": "",
        "other.csv": "a,b\n1,2\n",
        "no_rows.csv": "file,a_x,a_y\n",
        "short.csv": "file,a_x,a_y\nf,1\n",
        "words.csv": "file,a_x,a_y\nf,1,left\n",
        "twice.csv": "file,a_x,a_y\nf,1,2\nf,3,4\n",
        "list.json": "[1]",
        **dict.fromkeys(("text.npz", "text.h5", "text.txt"), "text"),
    }
    for name, text in contents.items():
        (tmp_path / name).write_text(text)
        with pytest.raises(ValueError, match=name):
            zoo.Tracks.load(tmp_path / name)
    with pytest.raises(FileNotFoundError, match=r"gone\.csv"):
        zoo.Tracks.load(tmp_path / "gone.csv")


def test_a_data_frame_has_a_row_for_each_point():
    table = make_tracks(2).to_dataframe()
    assert list(table) == ["frame", "time", "individual", "keypoint", "x", "y", "score"]
    assert (len(table), table.x.isna().sum()) == (12 * 2 * 2, 4)
    row = table.query("frame == 7 and individual == 1 and keypoint == 'tail'")
    assert row[["time", "x", "y"]].to_numpy().tolist() == [[0.35, 23.25, 13.0]]
    bare = replace(make_tracks(), scores=None, fps=None, times=None).to_dataframe()
    assert bare[["time", "score"]].isna().all(axis=None)


def test_the_frames_of_a_file_that_lists_them_are_a_list(tmp_path):
    tracks, names = make_tracks(), [f"clip/{t:06d}" for t in range(12)]
    on_demand = FrameNames("clip", 12)
    for ending in (".csv", "_tidy.csv", ".json", ".npz"):
        replace(tracks, frames=on_demand).save(tmp_path / f"result{ending}")
        frames = zoo.Tracks.load(tmp_path / f"result{ending}").frames
        assert type(frames) is list
        assert frames == names == on_demand != names[1:]
    assert hash(on_demand) == hash(FrameNames("clip", 12))
