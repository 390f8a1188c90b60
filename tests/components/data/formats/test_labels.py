"""Annotations in memory, their round trips, size limits, and .pts labels."""

import json
from dataclasses import replace

import numpy as np
import pytest

from components.data.formats import limits
from components.data.formats.coco import read_coco, write_coco
from components.data.formats.csv_tables import read_table, write_csv
from components.data.formats.labels import keypoint_indices, make_labels
from components.data.formats.pts import read_pts


@pytest.mark.parametrize("read", [read_table, read_coco, read_pts])
def test_missing_file(tmp_path, read):
    with pytest.raises(FileNotFoundError, match=r"gone\.txt"):
        read(tmp_path / "gone.txt")


def annotations():
    xy = np.random.default_rng(0).uniform(0, 500, (3, 2, 2))
    xy[1, 0] = np.nan
    flags = np.array([[2, 1], [2, 2], [0, 2]])
    sizes = [[500, 400], [500, 400], [300, 200]]
    files = ("x/a b.png", "x/c.png", "d,e.png")
    return make_labels(("nose", "tail"), files, xy, flags, sizes, [(0, 1)])


def test_missing_points_are_nan():
    made = annotations()
    np.testing.assert_array_equal(made.visible, [[2, 1], [0, 2], [0, 2]])
    assert np.isnan(made.xy[1:, 0]).all()
    with pytest.raises(
        ValueError, match=r"Labels.xy has shape \(3, 2, 2\); it must be \(3, 1, 2\)"
    ):
        replace(made, names=("nose",))


def test_coco_round_trip_is_exact(tmp_path):
    made = annotations()
    write_coco(tmp_path / "new" / "a.json", made)
    found = read_coco(tmp_path / "new" / "a.json")
    assert (found.names, found.edges, found.files) == (made.names, made.edges, made.files)
    for field in ("xy", "visible", "sizes"):
        np.testing.assert_array_equal(getattr(found, field), getattr(made, field))
    first = json.loads((tmp_path / "new" / "a.json").read_text())["annotations"][1]
    assert first["num_keypoints"] == 1
    assert first["bbox"][2:] == [0, 0]


def test_csv_round_trip_is_exact(tmp_path):
    made = annotations()
    write_csv(tmp_path / "a.csv", made)
    found = read_table(tmp_path / "a.csv")
    assert (found.names, found.files) == (made.names, made.files)
    np.testing.assert_array_equal(found.xy, made.xy)
    np.testing.assert_array_equal(found.visible > 0, made.visible > 0)
    np.testing.assert_array_equal(found.sizes, made.sizes)
    assert [path.name for path in tmp_path.iterdir()] == ["a.csv"]


def test_keypoints_by_name_or_position():
    assert keypoint_indices(("nose", "tail"), ("tail", 0)) == (1, 0)
    for wrong in ("ear", 2, -1):
        with pytest.raises(ValueError, match=r"no keypoint .* among these 2: nose, tail"):
            keypoint_indices(("nose", "tail"), (wrong,))


def test_pts(tmp_path):
    (tmp_path / "helen").mkdir()
    (tmp_path / "a.pts").write_text("version: 1\nn_points:  2\n{\n1 1\n10.5 20\n}\n")
    windows = b"version: 1\r\nn_points: 2\r\n{\r\n3 4\r\n5 6\r\n}\r\n"
    (tmp_path / "helen" / "b 1.pts").write_bytes(windows)
    found = read_pts(tmp_path)
    assert found.files == ("a.pts", "helen/b 1.pts")
    np.testing.assert_array_equal(found.xy, [[[0, 0], [9.5, 19]], [[2, 3], [4, 5]]])
    assert read_pts(tmp_path / "a.pts").names == ("0", "1")
    (tmp_path / "c.pts").write_text("version: 1\nn_points: 1\n{\n1 1\n}")
    with pytest.raises(ValueError, match=r"c\.pts' has 1 points instead of 2"):
        read_pts(tmp_path)
    (tmp_path / "c.pts").write_text("version: 1\nn_points: 3\n{\n1 1\n}")
    with pytest.raises(ValueError, match=r"c\.pts' is not a \.pts file"):
        read_pts(tmp_path)


@pytest.mark.parametrize(
    ("read", "write"), [(read_table, write_csv), (read_coco, write_coco)], ids=["csv", "coco"]
)
@pytest.mark.parametrize(
    ("limit", "needed"), [("MAX_ROWS", 20), ("MAX_KEYPOINTS", 5), ("MAX_POINTS", 100)]
)
def test_limits_are_exact(tmp_path, monkeypatch, read, write, limit, needed):
    files = [f"{k}.png" for k in range(20)]
    write(tmp_path / "a", make_labels("abcde", files, np.ones((20, 5, 2)), np.ones((20, 5))))
    monkeypatch.setattr(limits, limit, needed)
    assert len(read(tmp_path / "a").files) == 20
    monkeypatch.setattr(limits, limit, needed - 1)
    with pytest.raises(limits.LimitError, match=f"exceeds the limit of {needed - 1} "):
        read(tmp_path / "a")


@pytest.mark.parametrize("read", [read_table, read_coco, read_pts])
def test_file_size_limit(tmp_path, monkeypatch, read):
    monkeypatch.setattr(limits, "MAX_FILE_BYTES", 9)
    (tmp_path / "a.pts").write_text("0123456789")
    with pytest.raises(limits.LimitError, match="limit of 9 bytes"):
        read(tmp_path / "a.pts")
