"""Read and write keypoint tables: wide, long and DeepLabCut layouts."""

from __future__ import annotations

import csv
import os
import re
import unicodedata
import warnings
from array import array
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain, islice
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.annotations import (
    MISSING,
    VISIBLE,
    Annotations,
    Array,
    make_annotations,
)
from components.data.formats.csv_cells import (
    NumberParser,
    Row,
    cell_error,
    escape_cell,
    iter_rows,
    unescape_cell,
)
from components.data.formats.limits import MAX_POINTS, LimitError, check_limit, check_shape
from components.data.formats.text import EncodingError, native_name, portable_name, read_text
from components.data.media.files import IMAGE_SUFFIXES
from registry.io.atomic import atomic_write

__all__ = [
    "deeplabcut_annotations",
    "escape_cell",
    "read_csv",
    "read_rows",
    "unescape_cell",
    "write_csv",
]

PathLike = str | os.PathLike[str]
Locate = Callable[[int, int], str]  # describes the place of values[row, column] in the file

_HEADER_SEARCH_ROWS = 50
_SCORES = ("confidence", "score", "likelihood")
_UNIT = r"(?:\s*[(\[](?:px|pixels?)[)\]])?"
_NAMED = re.compile(
    rf"(?P<name>.+?)\s*[\s_.\-]\s*\(?(?P<axis>x|y|{'|'.join(_SCORES)})\)?{_UNIT}", re.I | re.S
)
_NUMBERED = re.compile(rf"(?P<axis>[xy])[ _]?(?P<name>\d+){_UNIT}", re.I)
_DECIMAL_COMMA = re.compile(r"[-+]?\d+,\d+(e[-+]?\d+)?", re.I)
_ALIASES = {"frameidx": "frame", "node": "keypoint", "bodypart": "keypoint"}
_FILE_ALIASES = ("filename", "image", "imagename", "imagefile", "imagepath", "filepath", "path")
_SUMMARIES = ("total", "totals", "grand total", "sum", "mean", "average")
_LAYOUTS = (
    "Wide tables need NAME_x, NAME_y; long tables keypoint, x, y; both need file, video + frame, "
    "frame or id."
)


@dataclass
class _Table:
    """A table whose header is known and whose other rows are yet to be read."""

    path: PathLike
    separator: str
    header: list[Row]  # several rows for DeepLabCut
    body: Iterator[Row]
    row_numbers: array[int] = field(default_factory=lambda: array("q"))

    def error(self, row: int, column: int, problem: str) -> ValueError:
        return cell_error(self.path, self.row_numbers[row], column, problem)

    def read(self, texts: Sequence[int], numbers: Sequence[int]) -> tuple[list[list[str]], Array]:
        """Return the columns `texts` as lists, and the columns `numbers` as one (N, C) array."""
        parser = NumberParser(self.path, self.separator)
        width = 1 + max(j for _, cells in self.header for j, cell in enumerate(cells) if cell)
        headers = [_pad(cells, width)[:width] for _, cells in self.header]
        columns: list[list[str]] = [[] for _ in texts]
        values = array("d")
        for number, cells in self._data_rows():
            cells = _pad(cells, width)
            if cells[:width] in headers:  # tables that were joined
                continue
            for j in range(width, len(cells)):
                if re.fullmatch(r"[-+]?[\d.,]+", cells[j]):
                    problem = (
                        f"the number {cells[j][:40]} has no header. Name the column, or look for "
                        f"a stray {self.separator!r} in this row."
                    )
                    raise cell_error(self.path, number, j, problem)
            self.row_numbers.append(number)
            values.extend([parser.parse(cells[j], number, j) for j in numbers])
            for column, j in zip(columns, texts):
                column.append(unescape_cell(cells[j]))
        parser.finish()
        if not self.row_numbers:
            raise ValueError(f"'{self.path}' has no rows below the header.")
        return columns, np.frombuffer(values).reshape(len(self.row_numbers), len(numbers))

    def _data_rows(self) -> Iterator[Row]:
        """Yield the body without notes, and without a last row of totals."""
        previous: Row | None = None
        has_images = label_seen = is_summary = False
        for number, cells in self.body:
            label = next(filter(None, cells))
            if previous is None:
                has_images = any(map(_is_image, cells))
            is_alone = cells.count("") == len(cells) - 1 and not _is_image(label)
            if is_alone and (label.startswith("#") or (has_images and not label[0].isdecimal())):
                continue
            if previous:
                yield previous
            label_seen |= is_summary  # if it recurs, it is the name of a video or keypoint
            previous, is_summary = (number, cells), label.lower().rstrip(":") in _SUMMARIES
        if previous and is_summary and not label_seen and self.row_numbers:
            warnings.warn(
                f"'{self.path}', row {previous[0]} is a summary and is left out.", stacklevel=2
            )
        elif previous:
            yield previous

    def locator(self, columns: Sequence[int]) -> Locate:
        return lambda row, j: f"row {self.row_numbers[row]}, column {columns[j] + 1}"


def _pad(cells: list[str], width: int) -> list[str]:
    return cells + [""] * (width - len(cells))


def _is_image(name: str) -> bool:
    return name.lower().endswith(IMAGE_SUFFIXES)


def _key(title: str) -> str:
    """Return a column title without case, spaces, underscores and unit."""
    return re.sub(rf"{_UNIT}$|[\s_]", "", title[:100].lower())


def _first_key(cells: list[str]) -> str:
    return _key(next(filter(None, cells)))


def _read_table_text(path: PathLike) -> str:
    try:
        return read_text(path)
    except EncodingError:
        # Tables of version 0.2 hold file names as the file system's bytes, without a mark.
        head, *lines = Path(path).read_bytes().split(b"\r\n")
        row = re.compile(rb'(?:"[^"]*"|[^,]*)(?:,\d+){0,3}(?:,(?:-?\d+\.\d+(?:e[-+]\d+)?)?)+')
        if not (
            head.startswith(b"file,")
            and head.decode("utf-8", "replace").encode() == head
            and lines[-1:] == [b""]
            and all(row.fullmatch(line) for line in lines[:-1])
        ):
            raise
        warnings.warn(
            f"file names in '{path}' are not UTF-8 and are taken byte for byte. If a spreadsheet "
            "saved it, save it as 'CSV UTF-8'.",
            stacklevel=2,
        )
        return b"\r\n".join((head, *lines)).decode("utf-8", "surrogateescape")


def _open_table(path: PathLike) -> _Table:
    """Find the separator and the header; without a known header, take the first row."""
    text = _read_table_text(path)
    line_count = max(text.count("\n"), text.count("\r"))
    check_shape(path, line_count - 4)  # less the header
    stated = re.match(r'"?sep=([,;\t|])"?[^\r\n]*', text, re.I)
    text = text[stated.end() :] if stated else text
    start = text[: 1 << 16]
    separators = [stated[1]] if stated else sorted(",;\t|", key=start.count, reverse=True)
    for separator in separators:
        rows, seen = iter_rows(path, text, separator), []
        try:
            for row in islice(rows, _HEADER_SEARCH_ROWS):
                seen.append(row)
                if header := _header_ending(seen):
                    # Short rows are padded, so the size of the file does not bound the points.
                    count = sum(axis == "x" for _, axis, _ in _point_columns(row[1]))
                    points = (line_count - 4) * (count or sum(c in ("x", "X") for c in row[1]))
                    check_limit(path, points, MAX_POINTS, "points (instances x keypoints)")
                    return _Table(path, separator, header, rows)
        except LimitError:
            raise
        except ValueError:  # quotes make no sense with the wrong separator
            continue
    first_line = re.split(r"[\r\n]", start.lstrip("\r\n"), maxsplit=1)[0]
    separator = stated[1] if stated else max(",;\t", key=first_line.count)
    rows = iter_rows(path, text, separator)
    if not (first := next(rows, None)):
        raise ValueError(f"'{path}' has only empty cells.")
    return _Table(path, separator, [first], rows)


def _header_ending(rows: list[Row]) -> list[Row]:
    """Return the header that ends with the last of `rows`; nothing if there is none."""
    keys = [_first_key(cells) for _, cells in rows[-4:]]
    if keys[-2:] == ["bodyparts", "coords"]:
        count = 2 + (keys[-3:-2] == ["individuals"])
        return rows[-count - (keys[-count - 1 : -count] == ["scorer"]) :]
    if keys[-1] in ("scorer", "individuals", "bodyparts"):
        return []
    titles = rows[-1][1]
    axes = {axis for _, axis, _ in _point_columns(titles)}
    is_header = {"x", "y"} <= axes or ("keypoint" in (roles := _roles(titles)) and "x" in roles)
    return rows[-1:] if is_header else []


def _roles(titles: Sequence[str]) -> dict[str, int]:
    """Return the first column of each normalized title."""
    roles: dict[str, int] = {}
    for j, title in enumerate(titles):
        roles.setdefault(_key(title), j)
    for alias, role in _ALIASES.items():
        if alias in roles:
            roles.setdefault(role, roles[alias])
    alternatives = [roles[key] for key in _FILE_ALIASES if key in roles]
    if alternatives and not {"file", "frame", "id"} & roles.keys():
        roles["file"] = alternatives[0]
    return roles


def _point_columns(titles: Sequence[str]) -> list[tuple[str, str, int]]:
    """Return (keypoint, "x" | "y" | "score", column) for the titles of a wide table."""
    found: list[list[tuple[str, str, int]]] = []
    for pattern in (_NAMED, _NUMBERED):
        found.append([])
        for j, title in enumerate(titles):
            if len(title) < 300 and (match := pattern.fullmatch(unescape_cell(title))):
                axis = match["axis"].lower()
                found[-1].append((match["name"], "score" if axis in _SCORES else axis, j))
    named, numbered = found
    # x1, y1, x2, y2 beside named points are the corners of a box
    if any(name == "0" for name, _, _ in numbered) or all(a == "score" for _, a, _ in named):
        return numbered + [column for column in named if column[1] == "score"]
    return named


def read_rows(path: PathLike) -> list[list[str]]:
    """Return the cells of a CSV file from its header on, as rows of equal length.

    Title rows above a keypoint header, empty rows, spaces around cells and formula escapes are
    removed. Unless commas separate the cells, decimal commas become points.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is empty, too large or not a CSV file, or a row is longer than the header.
    """
    table = _open_table(path)
    width = max(len(cells) for _, cells in table.header)
    rows = []
    for number, cells in chain(table.header, table.body):
        if any(cells[width:]):
            raise cell_error(path, number, width, "the row is longer than the header.")
        if table.separator != ",":
            cells = [c.replace(",", ".") if _DECIMAL_COMMA.fullmatch(c) else c for c in cells]
        rows.append([unescape_cell(cell) for cell in _pad(cells, width)[:width]])
    if len(table.header) == 1 and (j := _roles(rows[0]).get("file")) is not None:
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
    table = _open_table(path)
    titles = table.header[0][1]
    if len(table.header) > 1:
        annotations = _read_deeplabcut(table)
    elif _first_key(titles) == "scorer":
        raise ValueError(
            f"'{path}': the row 'scorer' must be followed by the rows 'bodyparts' and 'coords'."
        )
    elif {"keypoint", "x", "y"} <= _roles(titles).keys():
        annotations = _read_long(table)
    else:
        annotations = _read_wide(table)
    if not annotations.visible.any():
        raise ValueError(f"'{path}': no row has the coordinates of a point.")
    return annotations


def _gather_points(
    path: PathLike,
    values: Array,
    points: Sequence[tuple[str, dict[str, int]]],
    locate: Locate,
) -> Array:
    """Return xy (N, J, 2), NaN where missing, given each point's columns x, y[, score]."""
    xy = np.empty((len(values), len(points), 2), np.float32)
    for k, (name, axes) in enumerate(points):
        xy[:, k] = values[:, [axes["x"], axes["y"]]]
        empty = np.isnan(xy[:, k])
        if (half := empty[:, 0] != empty[:, 1]).any():
            row = int(half.argmax())
            given, absent = "yx" if empty[row, 0] else "xy"
            raise ValueError(
                f"'{path}', {locate(row, axes[absent])}: {name} has {given} but no {absent}. Fill "
                "in both, or leave both empty."
            )
        if "score" in axes:
            xy[values[:, axes["score"]] <= 0, k] = np.nan
    return xy


def _group_axes(
    path: PathLike, columns: Sequence[tuple[Any, str, str]], where: Callable[[int], str]
) -> dict[Any, dict[str, int]]:
    """Group columns (point's key, point's name, axis) by point; each must have one x and one y."""
    points: dict[Any, dict[str, int]] = {}
    for j, (key, name, axis) in enumerate(columns):
        if points.setdefault(key, {}).setdefault(axis, j) != j:
            raise ValueError(
                f"'{path}', {where(j)}: column {name + '_' + axis!r} occurs twice. Remove one."
            )
    for axes in points.values():
        if ("x" in axes) != ("y" in axes):
            given, absent = "xy" if "x" in axes else "yx"
            raise ValueError(
                f"'{path}', {where(axes[given])}: keypoint {columns[axes[given]][1]!r} has a "
                f"column for {given} but not for {absent}. Add it, or correct its title."
            )
    return {key: axes for key, axes in points.items() if "x" in axes}


def deeplabcut_annotations(
    path: PathLike,
    columns: Sequence[Sequence[str]],
    index: Sequence[str],
    values: Array,
    locate: Locate | None = None,
) -> Annotations:
    """Convert a DeepLabCut table, from CSV or HDF5, matching points by name.

    With several individuals, each one that has a point in an image is an instance, so `files`
    repeats. Unique body parts (the individual "single") belong to no animal and are left out with
    a warning.

    Shapes: values (N, C), NaN where empty.

    Args:
        path: the file, for messages.
        columns: C tuples (scorer, [individual,] body part, "x" | "y" | "likelihood").
        index: the image path or frame number of each row.
        values: the cells.
        locate: describes ``values[row, column]`` in messages; row -1 is the header.

    Raises:
        ValueError: a column occurs twice or lacks its partner, a point has only x or y, a number
            is infinite, or the table is too large.
    """

    def by_name(row: int, j: int) -> str:
        return ("" if row < 0 else f"row '{index[row]}', ") + f"column '{'/'.join(columns[j])}'"

    where = locate or by_name
    values = np.asarray(values, np.float64)
    if np.isinf(values).any():
        row, j = np.argwhere(np.isinf(values))[0].tolist()
        raise ValueError(f"'{path}', {where(row, j)}: a number is infinite. Leave it empty.")
    titles = []
    for *levels, part, coordinate in columns:
        axis = _key(coordinate)
        individual = levels[1] if len(levels) > 1 else ""
        titles.append(((individual, part), part, "score" if axis in _SCORES else axis))
    points = _group_axes(path, titles, lambda j: where(-1, j))
    if not points:
        raise ValueError(f"'{path}' has no columns x and y under its body parts.")
    shared = {part for individual, part in points if individual != "single"}
    unique = [part for individual, part in points if individual == "single"]
    if shared and unique and shared.isdisjoint(unique):
        warnings.warn(
            f"'{path}': the unique body parts {', '.join(unique)} belong to no animal and are "
            "left out.",
            stacklevel=2,
        )
        points = {key: axes for key, axes in points.items() if key[0] != "single"}
    individuals = list(dict.fromkeys(individual for individual, _ in points))
    names = list(dict.fromkeys(part for _, part in points))
    check_shape(path, len(index), len(names))
    check_limit(path, len(index) * len(individuals) * len(names), MAX_POINTS, "points")
    xy = np.full((len(index), len(individuals), len(names), 2), np.nan, np.float32)
    labelled = [
        (f"{part!r} of {individual!r}" if individual else repr(part), axes)
        for (individual, part), axes in points.items()
    ]
    xy[:, [individuals.index(i) for i, _ in points], [names.index(p) for _, p in points]] = (
        _gather_points(path, values, labelled, where)
    )
    if all(name.isdecimal() for name in index):
        files = [f"{int(name):06d}" for name in index]
    else:
        files = [_file_name(name) for name in index]
    present = np.isfinite(xy).any((2, 3)) | (len(individuals) == 1)
    files = [files[row] for row in np.nonzero(present)[0]]
    return make_annotations(names, files, xy[present], np.full((len(files), len(names)), VISIBLE))


def _file_name(cell: str) -> str:
    return native_name(cell.replace("\\", "/"))


def _read_deeplabcut(table: _Table) -> Annotations:
    coords_row, coords = table.header[-1]
    start = next(j for j, cell in enumerate(coords) if cell)
    numbers = [j for j, cell in enumerate(coords) if _key(cell) in ("x", "y", *_SCORES)]
    if not numbers:
        raise cell_error(table.path, coords_row, start + 1, "the row 'coords' has no x and y.")
    levels = []
    for number, cells in table.header:
        if _first_key(cells) == "scorer":
            continue
        cells, level = _pad(cells, len(coords)), [""]
        for j in numbers:
            level.append(unescape_cell(cells[j]) or level[-1])  # merged cells are saved empty
            if not level[-1]:
                raise cell_error(table.path, number, j, "the column has no name. Fill it in.")
        levels.append(level[1:])
    for j, part in enumerate(table.header[-2][1]):
        if part and j > start and not any(coords[j : j + 1]):
            raise cell_error(table.path, coords_row, j, f"{part!r} needs x, y or likelihood here.")
    check_shape(table.path, 0, len(set(levels[-2])))
    # Since DeepLabCut 2.3, the image path is spread over several columns.
    parts, values = table.read(range(start, numbers[0]), numbers)
    index = ["/".join(filter(None, cells)) for cells in zip(*parts)]
    # pandas writes the name of the index as a row of its own
    if np.isnan(values[0]).all() and not (index[0].isdecimal() or "." in index[0]):
        index, values, table.row_numbers = index[1:], values[1:], table.row_numbers[1:]
    if "" in index:
        raise table.error(index.index(""), start, "the image has no name. Fill it in.")

    def locate(row: int, j: int) -> str:
        return f"row {coords_row if row < 0 else table.row_numbers[row]}, column {numbers[j] + 1}"

    columns = [("", *column) for column in zip(*levels)]
    return deeplabcut_annotations(table.path, columns, index, values, locate)


def _read_columns(
    table: _Table, numbers: Sequence[int]
) -> tuple[list[str], Array, dict[str, list[str]], Array]:
    """Read a wide or long table: image names, image sizes, text columns, the columns `numbers`."""
    header_row, titles = table.header[0]
    roles = _roles(titles)
    if not {"file", "frame", "id"} & roles.keys():
        raise ValueError(
            f"'{table.path}', row {header_row}: no column identifies the image. {_LAYOUTS}"
        )
    text_roles: list[str] = [
        r for r in ("file", "id", "video", "track", "individual", "keypoint") if r in roles
    ]
    size_roles = ["width", "height"] if {"width", "height"} <= roles.keys() else []
    used = {roles[r] for r in (*text_roles, *size_roles, "frame") if r in roles} | set(numbers)
    used_keys = {_key(titles[j]): j for j in used}
    for j, title in enumerate(titles):
        if j not in used and _key(title) in used_keys:
            problem = f"column {title!r} occurs twice. Remove or rename one."
            raise cell_error(table.path, header_row, j, problem)
    text_roles += ["frame"] * ("frame" in roles)
    columns, values = table.read(
        [roles[r] for r in text_roles], [*numbers, *(roles[r] for r in size_roles)]
    )
    texts = dict(zip(text_roles, columns))
    sizes = np.nan_to_num(values[:, -2:]) if size_roles else np.zeros((len(values), 2))
    return _image_names(table, roles, texts), sizes, texts, values


def _image_names(table: _Table, roles: dict[str, int], texts: dict[str, list[str]]) -> list[str]:
    files = texts.get("file")
    if "frame" not in texts or (files and all(map(_is_image, files))):
        role = "file" if files else "id"
        if "" in texts[role]:
            problem = "the image has no name. Fill it in."
            raise table.error(texts[role].index(""), roles[role], problem)
        return [_file_name(name) for name in texts[role]]
    frames, parser = [], NumberParser(table.path, table.separator)
    for row, cell in enumerate(texts["frame"]):
        number = parser.parse(cell, table.row_numbers[row], roles["frame"])
        if not (number >= 0 and number.is_integer()) or re.fullmatch(r"[1-9]\d*[.,]000", cell):
            problem = f"{cell[:40]!r} is not a frame number. Write whole numbers from 0."
            raise table.error(row, roles["frame"], problem)
        frames.append(f"{int(number):06d}")
    videos = texts.get("video") or files
    if not videos and "frameidx" in roles and len(set(texts.get("track", ()))) > 1:
        videos = texts["track"]  # each track of SLEAP is a sequence of its own
    return [f"{_file_name(v)}/{f}" for v, f in zip(videos, frames)] if videos else frames


def _read_wide(table: _Table) -> Annotations:
    header_row, titles = table.header[0]
    columns = _point_columns(titles)
    x_names = {name for name, axis, _ in columns if axis == "x"}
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
    points = _group_axes(
        table.path,
        [(name, name, axis) for name, axis, _ in columns],
        lambda j: f"row {header_row}, column {numbers[j] + 1}",
    )
    names = sorted(points, key=lambda name: points[name]["x"])
    files, sizes, _, values = _read_columns(table, numbers)
    check_shape(table.path, len(files), len(names))
    labelled = [(repr(name), points[name]) for name in names]
    xy = _gather_points(table.path, values, labelled, table.locator(numbers))
    return make_annotations(names, files, xy, np.full(xy.shape[:2], VISIBLE), sizes)


def _limit_keypoints(path: PathLike, rows: Iterator[Row], column: int) -> Iterator[Row]:
    """Pass the rows of a long table on, and stop as soon as they name too many keypoints."""
    names: set[str] = set()
    for row in rows:
        if (cell := row[1][column : column + 1]) and cell[0] not in names:
            names.add(cell[0])
            check_shape(path, 0, len(names) - 2)  # less an empty cell and a repeated header
        yield row


def _read_long(table: _Table) -> Annotations:
    roles = _roles(table.header[0][1])
    numbers = [roles["x"], roles["y"], *[roles[key] for key in _SCORES if key in roles][:1]]
    table.body = _limit_keypoints(table.path, table.body, roles["keypoint"])
    files, sizes, texts, values = _read_columns(table, numbers)
    axes = dict(zip(("x", "y", "score"), range(len(numbers))))
    points = _gather_points(table.path, values, [("the point", axes)], table.locator(numbers))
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
        names, (file for file, _ in instances), xy, np.full(xy.shape[:2], VISIBLE), instance_sizes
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
