"""Read and write keypoint tables in the wide and long layouts; read those of DeepLabCut too."""

from __future__ import annotations

import csv
import os
import re
import unicodedata
import warnings
from collections.abc import Iterator, Sequence
from itertools import chain

import numpy as np

from components.data.formats.annotations import (
    MISSING,
    VISIBLE,
    Annotations,
    Array,
    gather_points,
    group_axes,
    make_annotations,
)
from components.data.formats.deeplabcut import convert_table
from components.data.formats.instances import InstanceAnnotations
from components.data.formats.limits import check_shape
from components.data.formats.spreadsheet import (
    SCORE_TITLES,
    NumberParser,
    Row,
    Table,
    cell_error,
    column_roles,
    escape_cell,
    first_key,
    is_image_name,
    open_table,
    pad_row,
    point_columns,
    title_key,
    unescape_cell,
)
from components.data.formats.text import local_name, portable_name
from registry.io.atomic import atomic_write

__all__ = ["escape_cell", "read_csv", "read_rows", "read_table", "unescape_cell", "write_csv"]

PathLike = str | os.PathLike[str]

_DECIMAL_COMMA = re.compile(r"[-+]?\d+,\d+(e[-+]?\d+)?", re.I)
_LAYOUTS = (
    "Wide tables need NAME_x, NAME_y; long tables keypoint, x, y; both need file, video + frame, "
    "frame or id."
)


def read_rows(path: PathLike) -> list[list[str]]:
    """Return the cells of a CSV file from its header on, as rows of equal length.

    Title rows above a keypoint header, empty rows, spaces around cells and formula escapes are
    removed. Unless commas separate the cells, decimal commas become points.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is empty, too large or not a CSV file, or a row is longer than the header.
    """
    table = open_table(path)
    width = max(len(cells) for _, cells in table.header)
    rows = []
    for number, cells in chain(table.header, table.body):
        if any(cells[width:]):
            raise cell_error(path, number, width, "the row is longer than the header.")
        if table.separator != ",":
            cells = [c.replace(",", ".") if _DECIMAL_COMMA.fullmatch(c) else c for c in cells]
        rows.append([unescape_cell(cell) for cell in pad_row(cells, width)[:width]])
    if len(table.header) == 1 and (j := column_roles(rows[0]).get("file")) is not None:
        rows[0][j] = "file"
    return rows


def read_csv(path: PathLike) -> Annotations:
    """Read keypoints from a wide, long or DeepLabCut table.

    A wide table has a row per instance and columns `NAME_x, NAME_y[, NAME_score]` or `x0, y0, x1,
    y1 ...`; a long one a row per point and columns keypoint, x, y[, confidence, individual];
    DeepLabCut's starts with the rows scorer, [individuals,] bodyparts, coords; SLEAP's are wide or
    long and have a column frame_idx. Images are identified by file, by video (or file) and frame,
    by frame, or by id. Empty cells, NaN, NA and scores of 0 mean missing; other columns, title rows
    and the case of titles are ignored.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: the file is empty or too large, fits none of these layouts, or has a cell that
            is ambiguous or no number, or half a point; the message gives row and column.
    """
    annotations = read_table(path)
    for note in annotations.notes if isinstance(annotations, InstanceAnnotations) else ():
        warnings.warn(f"'{path}': {note}", stacklevel=2)
    return annotations


def read_table(path: PathLike) -> Annotations:
    """Like `read_csv`, but what is left out of a DeepLabCut table is only listed in its notes."""
    table = open_table(path)
    titles = table.header[0][1]
    annotations: Annotations
    if len(table.header) > 1 or first_key(titles) == "scorer":
        annotations = convert_table(table)
    elif {"keypoint", "x", "y"} <= column_roles(titles).keys():
        annotations = _read_long(table)
    else:
        annotations = _read_wide(table)
    if not table.row_numbers:
        raise ValueError(f"'{path}' has no rows below the header.")
    if not annotations.visible.any():
        raise ValueError(f"'{path}': no row has the coordinates of a point.")
    return annotations


def _read_columns(
    table: Table, numbers: Sequence[int]
) -> tuple[list[str], Array, dict[str, list[str]], Array]:
    """Read a wide or long table: image names, image sizes, text columns, the columns `numbers`."""
    header_row, titles = table.header[0]
    roles = column_roles(titles)
    if not {"file", "frame", "id"} & roles.keys():
        raise ValueError(
            f"'{table.path}', row {header_row}: no column identifies the image. {_LAYOUTS}"
        )
    text_roles: list[str] = [
        r
        for r in ("file", "id", "video", "videoidx", "track", "individual", "keypoint")
        if r in roles
    ]
    size_roles = ["width", "height"] if {"width", "height"} <= roles.keys() else []
    used = {roles[r] for r in (*text_roles, *size_roles, "frame") if r in roles} | set(numbers)
    used_keys = {title_key(titles[j]): j for j in used}
    for j, title in enumerate(titles):
        if j not in used and title_key(title) in used_keys:
            problem = f"column {title!r} occurs twice. Remove or rename one."
            raise cell_error(table.path, header_row, j, problem)
    text_roles += ["frame"] * ("frame" in roles)
    columns, values = table.read(
        [roles[r] for r in text_roles], [*numbers, *(roles[r] for r in size_roles)]
    )
    if not len(values):
        raise ValueError(f"'{table.path}' has no rows below the header.")
    texts = dict(zip(text_roles, columns))
    sizes = np.nan_to_num(values[:, -2:]) if size_roles else np.zeros((len(values), 2))
    return _image_names(table, roles, texts), sizes, texts, values


def _image_names(table: Table, roles: dict[str, int], texts: dict[str, list[str]]) -> list[str]:
    files = texts.get("file")
    if "frame" not in texts or (files and all(map(is_image_name, files))):
        role = "file" if files else "id"
        if "" in texts[role]:
            problem = "the image has no name. Fill it in."
            raise table.error(texts[role].index(""), roles[role], problem)
        return [local_name(name) for name in texts[role]]
    frames, parser = [], NumberParser(table.path, table.separator)
    for row, cell in enumerate(texts["frame"]):
        number = parser.parse(cell, table.row_numbers[row], roles["frame"])
        if not (number >= 0 and number.is_integer()) or re.fullmatch(r"[1-9]\d*[.,]000", cell):
            problem = f"{cell[:40]!r} is not a frame number. Write whole numbers from 0."
            raise table.error(row, roles["frame"], problem)
        frames.append(f"{int(number):06d}")
    videos = texts.get("video") or files
    if not videos and len(set(texts.get("videoidx", ()))) > 1:
        problem = "the videos have numbers but no names. Add a column 'video' with their names."
        raise cell_error(table.path, table.header[0][0], roles["videoidx"], problem)
    if not videos and "frameidx" in roles and len(set(texts.get("track", ()))) > 1:
        videos = texts["track"]  # each track of SLEAP is a sequence of its own
    return [f"{local_name(v)}/{f}" for v, f in zip(videos, frames)] if videos else frames


def _read_wide(table: Table) -> Annotations:
    header_row, titles = table.header[0]
    columns = point_columns(titles)
    x_names = {name for name, axis, _ in columns if axis == "x"}
    if not x_names and {"annotation_id", "annotator"} <= set(titles):
        raise ValueError(f"'{table.path}' is a table of Label Studio. Export as JSON instead.")
    if not x_names:
        raise ValueError(
            f"'{table.path}': no column NAME_x in {','.join(titles)[:60]!r}. {_LAYOUTS}"
        )
    check_shape(table.path, 0, len(x_names))
    spelling = {name.casefold(): name for name in sorted(x_names)}  # Nose_X goes with nose_y
    columns = [
        (name if name in x_names else spelling.get(name.casefold(), name), axis, j)
        for name, axis, j in columns
        if axis != "score" or name.casefold() in spelling
    ]
    numbers = [j for _, _, j in columns]
    points = group_axes(
        table.path,
        [(name, name, axis) for name, axis, _ in columns],
        lambda j: f"row {header_row}, column {numbers[j] + 1}",
    )
    names = sorted(points, key=lambda name: points[name]["x"])
    files, sizes, texts, values = _read_columns(table, numbers)
    check_shape(table.path, len(files), len(names))
    labelled = [(repr(name), points[name]) for name in names]
    xy = gather_points(table.path, values, labelled, table.locator(numbers))
    individuals = texts.get("individual") or texts.get("track") or ()
    visible = np.full(xy.shape[:2], VISIBLE)
    return make_annotations(names, files, xy, visible, sizes, individuals=individuals)


def _limit_keypoints(path: PathLike, rows: Iterator[Row], column: int) -> Iterator[Row]:
    """Pass the rows of a long table on, and stop as soon as they name too many keypoints."""
    names: set[str] = set()
    for row in rows:
        if (cell := row[1][column : column + 1]) and cell[0] not in names:
            names.add(cell[0])
            check_shape(path, 0, len(names) - 2)  # less an empty cell and a repeated header
        yield row


def _read_long(table: Table) -> Annotations:
    roles = column_roles(table.header[0][1])
    numbers = [roles["x"], roles["y"], *[roles[key] for key in SCORE_TITLES if key in roles][:1]]
    table.body = _limit_keypoints(table.path, table.body, roles["keypoint"])
    files, sizes, texts, values = _read_columns(table, numbers)
    axes = dict(zip(("x", "y", "score"), range(len(numbers))))
    points = gather_points(table.path, values, [("the point", axes)], table.locator(numbers))
    individuals = texts.get("individual") or texts.get("track") or [""] * len(files)
    instances: dict[tuple[str, str], int] = {}
    names: dict[str, int] = {}
    rows = np.array([instances.setdefault(key, len(instances)) for key in zip(files, individuals)])
    columns = np.array([names.setdefault(name, len(names)) for name in texts["keypoint"]])
    if "" in names:
        problem = "the keypoint has no name. Fill it in."
        raise table.error(texts["keypoint"].index(""), roles["keypoint"], problem)
    check_shape(table.path, len(instances), len(names))
    spellings: dict[str, str] = {}
    for name, j in names.items():
        first = spellings.setdefault(
            unicodedata.normalize("NFKC", name).casefold().strip("."), name
        )
        # Two spellings in one instance are two keypoints; otherwise one is likely a typo.
        if first != name and not np.isin(rows[columns == j], rows[columns == names[first]]).any():
            problem = f"{name!r} is also spelled {first!r}. Use one spelling."
            raise table.error(texts["keypoint"].index(name), roles["keypoint"], problem)
    repeated = np.ones(len(rows), bool)
    repeated[np.unique(rows * len(names) + columns, return_index=True)[1]] = False
    if repeated.any():
        problem = (
            "a keypoint occurs twice for one image. Remove one, or tell the animals apart in a "
            "column 'individual'."
        )
        raise table.error(int(repeated.argmax()), roles["keypoint"], problem)
    xy = np.full((len(instances), len(names), 2), np.nan, np.float32)
    xy[rows, columns] = points[:, 0]
    instance_sizes = np.zeros((len(instances), 2))
    np.maximum.at(instance_sizes, rows, sizes)
    return make_annotations(
        names,
        (file for file, _ in instances),
        xy,
        np.full(xy.shape[:2], VISIBLE),
        instance_sizes,
        individuals=(individual for _, individual in instances),
    )


def write_csv(
    path: PathLike, annotations: Annotations, individuals: Sequence[int | str] = ()
) -> None:
    """Write a wide table: file, width and height where known, NAME_x, NAME_y (empty if missing).

    With scores, each point has a third column, NAME_score. ``individuals`` identifies the instances
    of one image, a number or name per row. Names are escaped by `escape_cell`.
    """
    has_sizes = bool(annotations.sizes.all())
    axes = ("x", "y") if annotations.scores is None else ("x", "y", "score")
    header = ["file", *(["individual"] if individuals else []), *(["width", "height"] * has_sizes)]
    header += [escape_cell(f"{name}_{axis}") for name in annotations.names for axis in axes]
    files = [portable_name(name) for name in annotations.files]
    # Bytes of file names that are not UTF-8 would make the table look like a Windows code page.
    has_raw_bytes = any(re.search("[\udc80-\udcff]", name) for name in files)
    encoding = "utf-8-sig" if has_raw_bytes else "utf-8"
    with (
        atomic_write(path) as temporary,
        temporary.open("w", encoding=encoding, errors="surrogateescape", newline="") as file,
    ):
        writer = csv.writer(file)
        writer.writerow(header)
        for row, name in enumerate(files):
            individual = [escape_cell(str(individuals[row]))] if individuals else []
            size = annotations.sizes[row].tolist() if has_sizes else []
            values = annotations.xy[row]
            if annotations.scores is not None:
                values = np.concatenate((values, annotations.scores[row][:, None]), axis=1)
            points = zip(values, annotations.visible[row])
            cells = [str(v) if flag > MISSING else "" for point, flag in points for v in point]
            writer.writerow([escape_cell(name), *individual, *size, *cells])
