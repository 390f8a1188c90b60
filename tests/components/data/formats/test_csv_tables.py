"""Keypoint tables: every layout, as pandas and spreadsheets save it."""

import csv
import io
import os
import re

import numpy as np
import pandas as pd
import pytest

from components.data.formats.csv_tables import read_table, write_csv, write_tidy_csv
from components.data.formats.deeplabcut import from_columns, write_deeplabcut_csv
from components.data.formats.labels import make_labels
from components.data.formats.spreadsheet import escape_cell, unescape_cell

NOSE_TAIL = [[[1.5, 2.25], [np.nan] * 2], [[3, 4], [5.125, 6]]]  # nose, tail of two images
FLAGS = [[2, 0], [2, 2]]


def check(labels, files, names=("nose", "tail")):
    assert labels.files == files
    assert labels.names == names
    assert labels.xy.dtype == np.float32
    np.testing.assert_array_equal(labels.xy, NOSE_TAIL)
    np.testing.assert_array_equal(labels.visible, FLAGS)


CSV = {
    "wide": ("file,nose_x,nose_y,tail_x,tail_y\na.png,1.5,2.25,,\nb.png,3,4,5.125,6\n", "ab"),
    "numbered": ("id,x0,y0,x1,y1\na.png,1.5,2.25,nan,nan\nb.png,3,4,5.125,6\n", "ab"),
    "scores": (
        "frame,nose_x,nose_y,nose_score,tail_x,tail_y,tail_score\n"
        "0,1.5,2.25,0.9,0,0,0\n1,3,4,1,5.125,6,0.1\n",
        "frames",
    ),
    "extra columns, blank line": (
        "file,identity,video,frame,nose_x,nose_y,tail_x,tail_y\r\na.png,Ann,7,0,1.5,2.25,,\r\n\r\n"
        "b.png,Bob,7,1,3,4,5.125,6\r\n",
        "ab",
    ),
    "long": (
        "video,frame,keypoint,x,y,confidence\nv.mp4,0,nose,1.5,2.25,0.8\nv.mp4,0,tail,9,9,0\n"
        "v.mp4,1,tail,5.125,6,1\nv.mp4,1,nose,3,4,1\n",
        "v.mp4",
    ),
    "long without confidence": (
        "file,keypoint,x,y\na.png,nose,1.5,2.25\na.png,tail,,\n"
        "b.png,nose,3,4\nb.png,tail,5.125,6\n",
        "ab",
    ),
    "deeplabcut": (
        "scorer,me,me,me,me\nbodyparts,nose,nose,tail,tail\ncoords,x,y,x,y\n"
        "a.png,1.5,2.25,NA,n/a\nb.png,3,4,5.125,6\n",
        "ab",
    ),
    "deeplabcut 2.3": (
        "scorer,,,me,me,me,me\nbodyparts,,,nose,nose,tail,tail\ncoords,,,x,y,x,y\n"
        "data,m1,a.png,1.5,2.25,,\ndata,m1,b.png,3,4,5.125,6\n",
        "data/m1",
    ),
    "deeplabcut prediction": (
        "scorer,me,me,me,me,me,me\nbodyparts,nose,nose,nose,tail,tail,tail\n"
        "coords,x,y,likelihood,x,y,likelihood\n0,1.5,2.25,0.9,7,7,0\n1,3,4,1,5.125,6,1\n",
        "frames",
    ),
    # as sleap-io 0.9 writes them
    "sleap": (
        "track,frame_idx,instance.score,nose.score,nose.x,nose.y,tail.score,tail.x,tail.y\n"
        ",0,0.7,0.9,1.5,2.25,0.8,,\n,1,0.7,0.9,3.0,4.0,0.8,5.125,6.0\n",
        "frames",
    ),
    "sleap, two tracks": (
        "frame_idx,track,track_score,score,nose.x,nose.y,nose.score,tail.x,tail.y,tail.score\n"
        "0,ann,,0.7,1.5,2.25,0.9,,,\n0,bob,,0.7,3.0,4.0,0.9,5.125,6.0,0.8\n",
        "tracks",
    ),
    "sleap, a row per point": (
        "frame_idx,node,x,y,track,track_score,instance_score,score\n0,nose,1.5,2.25,ann,,0.7,0.9\n"
        "1,nose,3.0,4.0,ann,,0.7,0.9\n1,tail,5.125,6.0,ann,,0.7,0.8\n",
        "frames",
    ),
}
NAMES = {"numbered": ("0", "1")}
FILES = {
    "ab": ("a.png", "b.png"),
    "frames": ("000000", "000001"),
    "v.mp4": ("v.mp4/000000", "v.mp4/000001"),
    "tracks": ("000000", "000000"),
    "data/m1": ("data/m1/a.png", "data/m1/b.png"),
}


@pytest.mark.parametrize("name", CSV)
def test_csv_layouts(tmp_path, name):
    text, files = CSV[name]
    (tmp_path / "a.csv").write_text("\ufeff" + text, encoding="utf-8")
    check(read_table(tmp_path / "a.csv"), FILES[files], NAMES.get(name, ("nose", "tail")))


@pytest.mark.slow
@pytest.mark.parametrize("name", CSV)
@pytest.mark.parametrize("separator", [";", "\t"])
def test_csv_as_spreadsheets_save_it(tmp_path, name, separator):
    text, files = CSV[name]
    text = re.sub(r"(?<=,\d)[.](?=\d)", "!", text).replace(",", f" {separator} ").replace("!", ",")
    (tmp_path / "a.csv").write_text(f"sep={separator}\r\n" * (separator == ";") + text)
    check(read_table(tmp_path / "a.csv"), FILES[files], NAMES.get(name, ("nose", "tail")))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (" \n", "is empty"),
        ("file;nose_x;nose_y\nx.png;1,5;2.5\n", "have a decimal comma, others a point"),
        ("file,nose_x,nose_y\n", "no rows below the header"),
        ("file,a,b\nx.png,1,2\n", "no column NAME_x"),
        ("file,nose_x,tail_y\nx.png,1,2\n", "'nose' has a column for x but not for y"),
        ("nose_x,nose_y\n1,2\n", "no column identifies the image"),
        ("file,nose_x,nose_y\nx.png,1\n", "row 2, column 3: 'nose' has x but no y"),
        ("file,keypoint,x,y\n\na,nose,,2\n", "row 3, column 3: the point has y but no x"),
        ("bodyparts,a,a\ncoords,x,y\n1.png,1,NA\n", "row 3, column 3: 'a' has x but no y"),
        ("bodyparts,a,a,b,b\ncoords,x,y,x,y\n", "no rows below the header"),
        ("bodyparts,a,a,a\ncoords,x,y,x\n0,1,2,3\n", "row 2, column 4: column 'a_x' occurs tw"),
        ("file,a_x,a_y,b_y\nx.png,1,2,3\n", "column 4: keypoint 'b' has a column for y but not"),
        ("file,File,a_x,a_y\nx.png,y.png,1,2\n", "row 1, column 2: column 'File' occurs twice"),
        ("file,a_x,a_y\nx.png,1,5,2,5\n", "row 2, column 4: the number 2 has no header"),
        ('file,a_x,a_y\nx.png,"1,234",7\n', "row 2, column 2: '1,234' may have a decimal mark"),
        ("file;a_x;a_y\nx.png;7;1.234\n", "row 2, column 3: '1.234' may have a decimal mark"),
        ("file;a_x;a_y\nx.png;01. Mai;7\n", "row 2, column 2: '01. Mai' is not a number"),
        ("file,a_x,a_y\nx.png,1.5,1_0\n", "row 2, column 3: '1_0' is not a number"),
        ('file,a_x,a_y\nx.png,1,2\n"y.png,3,4\nz.png,5,6\n', "row 3, .* quote is never closed"),
        ("file,a_x,a_y\n,1,2\n", "row 2, column 1: the image has no name"),
        ("frame,a_x,a_y\n1.5,1,2\n", "row 2, column 1: '1.5' is not a frame number"),
        ("file,keypoint,x,y\na,ear,1,2\nb,Ear,1,2\n", "row 3, column 2: 'Ear' is also spelled"),
        ("file,keypoint,x,y\na,,1,2\n", "row 2, column 2: the keypoint has no name"),
        ("PK\3\4\0", "not a text file"),
        ("file,a_x,a_y" + "," * 20_000, "limit of 16,384 columns"),
        ("file,nose_x,nose_y\nx.png,1,two\n", "row 2, column 3: 'two' is not a number"),
        ("scorer,me,me\na.png,1,2\n", "must be followed by the rows 'bodyparts' and 'coords'"),
        ("file,keypoint,x,y\na,nose,1,2\na,nose,1,2\n", "a keypoint occurs twice for one image"),
    ],
)
def test_csv_errors(tmp_path, text, message):
    (tmp_path / "a.csv").write_text(text)
    with pytest.raises(ValueError, match=message):
        read_table(tmp_path / "a.csv")


NAMES_POOL = ["nose", "Rücken", "left ear", "tail_x_tip", "paw-1", "a;b", "c,d", "NA"]


def random_table(rng, layout):
    """Return a data frame with shuffled points, and the files, names and xy that it holds."""
    names = rng.choice(NAMES_POOL, rng.integers(1, 6), replace=False).tolist()
    files = [f"day 1/img{k}.png" for k in range(rng.integers(2, 7))]
    xy = rng.uniform(-50, 3000, (len(files), len(names), 2)).round(rng.choice([0, 2, 9]))
    xy[1:][rng.random((len(files) - 1, len(names))) < 0.3] = np.nan
    if layout == "long":
        index = pd.MultiIndex.from_product([files, names], names=["File", "Keypoint"])
        table = pd.DataFrame(xy.reshape(-1, 2), index, ["X", "Y"])
        return table.sample(frac=1, random_state=rng), files, names, xy
    if layout == "wide":
        index = pd.Index(files, name="FILE")
        columns = [f"{name}{rng.choice(['_', ' ', '.'])}{a}" for name in names for a in "Xy"]
    else:
        index = pd.MultiIndex.from_tuples([file.split("/") for file in files])
        levels = ["scorer", "bodyparts", "coords"]
        columns = pd.MultiIndex.from_product([["me"], names, ["x", "y"]], names=levels)
    table = pd.DataFrame(xy.reshape(len(files), -1), index, columns)
    return table.sample(frac=1, axis=1, random_state=rng), files, names, xy


@pytest.mark.slow
@pytest.mark.parametrize("layout", ["wide", "long", "deeplabcut"])
def test_random_tables_saved_by_pandas_and_spreadsheets(tmp_path, layout):
    for seed in range(60):
        rng = np.random.default_rng(seed)
        table, files, names, xy = random_table(rng, layout)
        separator, decimal = [",.", ";,", ";.", "\t,", "\t."][rng.integers(5)]
        text = table.to_csv(sep=separator, decimal=decimal, na_rep=rng.choice(["", "", "NaN"]))
        rows = list(csv.reader(io.StringIO(text), delimiter=separator))
        if rng.random() < 0.5:  # Windows paths
            rows = [[cell.replace("/", "\\") for cell in row] for row in rows]
        if rng.random() < 0.5:  # an empty column
            at = rng.choice([0, len(rows[0]) - 1, len(rows[0])])
            rows = [[*row[:at], "", *row[at:]] for row in rows]
        if rng.random() < 0.5:  # short rows
            rows = [row[: 1 + max(j for j, cell in enumerate(row) if cell)] for row in rows]
        if rng.random() < 0.5:
            rows = [["Labels, day 1; by Ann"], [], *rows[:-1], ["", ""], rows[-1], []]
        encoding = rng.choice(["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-16-le"])
        with (tmp_path / "a.csv").open("w", encoding=encoding, newline="") as file:
            newline = rng.choice(["\n", "\r\n", "\r"])
            csv.writer(file, delimiter=separator, lineterminator=newline).writerows(rows)
        labels = read_table(tmp_path / "a.csv")
        assert (sorted(labels.files), sorted(labels.names)) == (files, sorted(names)), seed
        order = np.ix_([*map(labels.files.index, files)], [*map(labels.names.index, names)])
        actual = np.where(labels.visible[..., None], labels.xy, np.nan)[order]
        np.testing.assert_array_equal(actual, xy.astype(np.float32), err_msg=f"seed {seed}")


@pytest.mark.parametrize(
    ("name", "encoding"),
    [
        ("нос", "cp1251"),
        ("鼻", "gbk"),
        ("鼻", "cp932"),
        ("łapa", "cp1250"),
        ("Rücken", "mac-roman"),
        ("muñeca", "cp1252"),
    ],
)
def test_other_code_pages_are_refused(tmp_path, name, encoding):
    (tmp_path / "a.csv").write_bytes(f"file,{name}_x,{name}_y\r\na.png,1,2\r\n".encode(encoding))
    with pytest.raises(ValueError, match=r"line 1: .* Save it as UTF-8"):
        read_table(tmp_path / "a.csv")


RAW_NAME = b"a\xff/\xc3\xa9.png"


@pytest.mark.parametrize(
    ("table", "is_result"),
    [
        (b"file,a_x,a_y\r\n%s,1.0,2.0\r\n", True),
        (b"file,time,individual,keypoint,x,y,score\r\n%s,NaN,1,a,1.000,2.000,0.5\r\n", True),
        (b"scorer,annotated,annotated\nbodyparts,a,a\ncoords,x,y\n%s,1.00,2.00\n", False),
    ],
)
def test_stored_tables_whose_file_names_are_unmarked_bytes(tmp_path, table, is_result):
    (tmp_path / "a.csv").write_bytes(table % RAW_NAME)
    with pytest.warns(match="byte for byte"):
        labels = read_table(tmp_path / "a.csv", is_result)
    assert (labels.files, labels.xy.tolist()) == ((os.fsdecode(RAW_NAME),), [[[1, 2]]])


@pytest.mark.parametrize(
    ("table", "is_result"),
    [("file,a_x,a_y\r\nü.png,1.0,2.0\r\n", False), ("file,ü_x,ü_y\r\na.png,1.0,2.0\r\n", True)],
)
def test_a_code_page_is_not_taken_for_such_a_table(tmp_path, table, is_result):
    (tmp_path / "a.csv").write_bytes(table.encode("cp1252"))
    with pytest.raises(ValueError, match="Save it as UTF-8"):
        read_table(tmp_path / "a.csv", is_result)


def test_file_names_that_are_not_utf8_survive_writing(tmp_path):
    (tmp_path / "a.csv").write_bytes(b"\xef\xbb\xbffile,a_x,a_y\n%s,1,2\n" % RAW_NAME)
    labels = read_table(tmp_path / "a.csv")
    write_csv(tmp_path / "wide.csv", labels)
    write_tidy_csv(tmp_path / "tidy.csv", labels)
    with (tmp_path / "points.csv").open("w", encoding="utf-8", errors="surrogateescape") as file:
        write_deeplabcut_csv(file, labels, "ann", numbered=False)
    for name in ("wide.csv", "tidy.csv", "points.csv"):
        assert read_table(tmp_path / name).files == (os.fsdecode(RAW_NAME),)


@pytest.mark.parametrize("row", ['a,"1,234.5",2', 'a,"1.234,5",2', "a,1\xa0234.5,2.0"])
def test_thousands_separators(tmp_path, row):
    (tmp_path / "a.csv").write_text(f"Image Name,nose X (px),nose Y (px)\n{row}", "utf-8")
    assert read_table(tmp_path / "a.csv").xy.tolist() == [[[1234.5, 2]]]


def test_merged_header_cells_and_named_index(tmp_path):
    text = "Scorer,me\nBodyparts,nose,,tail\nCoords,X,Y,X,Y,Notes\nimage\n0,1.5,2.25\n"
    text += "1,3,4,5.125,6,checked\n"
    (tmp_path / "a.csv").write_text(text)
    check(read_table(tmp_path / "a.csv"), FILES["frames"])


def test_individuals_are_instances(tmp_path):
    parts = ["ann nose", "ann tail", "bob tail", "bob nose", "single corner"]
    columns = pd.MultiIndex.from_tuples(
        [("me", *part.split(), axis) for part in parts for axis in "xy"],
        names=["scorer", "individuals", "bodyparts", "coords"],
    )
    table = pd.DataFrame(np.arange(20.0).reshape(2, 10), ["a.png", "b.png"], columns)
    table.iloc[1, :4] = np.nan
    table.to_csv(tmp_path / "a.csv")
    from_csv = read_table(tmp_path / "a.csv")
    assert re.match(r"unique body parts .* corner", from_csv.notes[0])
    table = table.iloc[:, :8].copy()
    for labels in (
        from_csv,
        from_columns("a.h5", [*table], [*table.index], table.values),
    ):
        assert (labels.names, labels.files) == (("nose", "tail"), ("a.png", "a.png", "b.png"))
        assert labels.xy.reshape(3, 4).tolist() == [[0, 1, 2, 3], [6, 7, 4, 5], [16, 17, 14, 15]]
    table.iloc[1, 5] = np.nan
    with pytest.raises(ValueError, match=r"row 'b\.png', column 'me/bob/tail/y': .* x but no y"):
        from_columns("a.h5", [*table], [*table.index], table.values)


def test_individuals_of_a_long_table(tmp_path):
    (tmp_path / "a.csv").write_text("file,individual,keypoint,x,y\na,1,nose,1,2\na,2,nose,3,4\n")
    labels = read_table(tmp_path / "a.csv")
    assert (labels.files, labels.xy.tolist()) == (("a", "a"), [[[1, 2]], [[3, 4]]])


def test_names_do_not_become_formulas(tmp_path):
    names = ("=1+1", "+a", "-b", "@c", "\td", "\re", "'=f", "'g", " =h", "i=j")
    xy = -np.arange(1, 201).reshape(10, 10, 2)
    write_csv(tmp_path / "a.csv", make_labels(names, names, xy, individuals=names))
    table = pd.read_csv(tmp_path / "a.csv")
    for cell in (*table.columns, *table.file, *table.individual):
        assert cell[0] not in "\t\r"
        assert cell.strip()[0] not in "=+-@"
    np.testing.assert_array_equal(table.iloc[:, 2:], xy.reshape(10, 20))
    labels = read_table(tmp_path / "a.csv")
    assert labels.names == labels.files == names
    assert tuple(unescape_cell(escape_cell(name)) for name in names) == names


def test_totals_and_notes_are_not_images(tmp_path):
    (tmp_path / "a.csv").write_text(CSV["wide"][0] + "Total,4.5,6.25,5.125,6\n\nChecked by Ann\n")
    with pytest.warns(match="row 4 is a summary"):
        check(read_table(tmp_path / "a.csv"), FILES["ab"])
