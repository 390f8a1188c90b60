"""CSV files as spreadsheets save them: separators, the header, numbers and formula escapes."""

import csv
import math
import re
from array import array
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain, islice
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from components.data.formats.limits import (
    MAX_COLUMNS,
    MAX_POINTS,
    LimitError,
    check_file_size,
    check_limit,
    check_shape,
)
from components.data.formats.text import EncodingError, decode_text, read_text, stream_lines
from components.data.media.files import IMAGE_SUFFIXES
from registry.findings import Finding, warn
from registry.migrations.tables import mark_raw_file_names
from registry.type_aliases import Array, PathLike

Row = tuple[int, list[str]]  # the row's number in a spreadsheet, and its cells
Locate = Callable[[int, int], str]  # describes the place of values[row, column] in the file

MIN_STREAMED_BYTES = 1 << 22  # a smaller table is read at once, so that no error leaves it open

_FORMULA = re.compile(r"'*(?:\s*[=+\-@]|[\t\r])")
_LINE = re.compile(r"[^\r\n]+(?:\r\n?|\n)?|\r\n?|\n")
_EMPTY = {"", "na", "n/a", "#n/a", "<na>", "nan", "none", "null", "-", "\u2013", "\u2014"}
_PLAIN = re.compile(r"[-+]?\d*(?:([.,])\d*)?(?:e[-+]?\d+)?", re.IGNORECASE)
_GROUPED = re.compile(r"[-+]?[1-9]\d{0,2}([,.' \u2019\xa0\u202f])\d{3}(?!\1)(?:[.,]\d+)?")
_MAYBE_THOUSANDS = re.compile(r"[-+]?[1-9]\d?[.,]\d{3}")
_UNUSUAL = re.compile(r"[_iIeE]|,[^,]{38}|^[^,]{38}")
_FLOAT32_MAX = 3.4028235e38
_HEADER_SEARCH_ROWS = 50
SCORE_TITLES = ("confidence", "score", "likelihood")
_UNIT = r"(?:\s*[(\[](?:px|pixels?)[)\]])?"
_NAMED = re.compile(
    rf"(?P<name>.+?)\s*[\s_.\-]\s*\(?(?P<axis>x|y|{'|'.join(SCORE_TITLES)})\)?{_UNIT}", re.I | re.S
)
_NUMBERED = re.compile(rf"(?P<axis>[xy])[ _]?(?P<name>\d+){_UNIT}", re.I)
_ALIASES = {
    "frameidx": "frame",
    "node": "keypoint",
    "bodypart": "keypoint",
    "videopath": "video",
    "videofile": "video",
    "videoname": "video",
    "individuals": "individual",
    "trackid": "track",
    "trackname": "track",
}
_FRAME_ALIASES = ("framenumber", "frameindex", "frameid", "frameno", "frameno.", "framenum")
_FILE_ALIASES = ("filename", "image", "imagename", "imagefile", "imagepath", "filepath", "path")
_SUMMARIES = ("total", "totals", "grand total", "sum", "mean", "average")


def escape_cell(text: str) -> str:
    """Prefix an apostrophe to a name that a spreadsheet would run as a formula.

    Those begin with ``=``, ``+``, ``-``, ``@``, a tab or a carriage return (OWASP, "CSV
    Injection"). Names that already look escaped get another apostrophe, so `unescape_cell` is an
    exact inverse. Use it for names, not for numbers.
    """
    return f"'{text}" if _FORMULA.match(text) else text


def unescape_cell(text: str) -> str:
    """Return the name that `escape_cell` was given."""
    return text[1:] if text.startswith("'") and _FORMULA.match(text) else text


def cell_error(path: PathLike, row: int, column: int, problem: str) -> ValueError:
    """Return the error for a cell; `row` counts from 1 and `column` from 0."""
    return ValueError(f"'{path}', row {row}, column {column + 1}: {problem}")


def iter_rows(path: PathLike, text: Iterable[str], separator: str) -> Iterator[Row]:
    """Yield the rows that are not empty, without spaces around cells.

    Raises:
        ValueError: a row is too long, or a quote is never closed.
    """
    exhausted = False

    def lines() -> Iterator[str]:
        nonlocal exhausted
        for line in text:
            if len(line) >= MAX_COLUMNS:
                check_limit(path, line.count(separator) + 1, MAX_COLUMNS, "columns")
            yield line
        exhausted = True

    number = 0
    try:
        for number, row in enumerate(
            csv.reader(lines(), delimiter=separator, skipinitialspace=True), 1
        ):
            if exhausted:
                raise cell_error(path, number, len(row) - 1, "a quote is never closed. Remove it.")
            cells = list(map(str.strip, row))
            if any(cells):
                yield number, cells
    except csv.Error as error:
        raise ValueError(f"'{path}' is not a CSV file: {error}, in row {number + 1}.") from error


class NumberParser:
    """Parses the numbers of one table, which must all have the same decimal mark.

    Args:
        path: the table, for messages.
        separator: of its cells; spreadsheets that use semicolons write decimal commas.
    """

    def __init__(self, path: PathLike, separator: str) -> None:
        self.path = path
        self._expected_mark = "," if separator == ";" else "."
        self._mark = ""
        self._first = (0, 0, "")  # row, column and text of the first number with a mark
        self._certain = False

    def parse_row(self, cells: Sequence[str], row: int, columns: Sequence[int]) -> list[float]:
        """Return the values of some columns of a row, as `parse` does."""
        if self._certain and self._mark == ".":  # the common case, made fast
            texts = [cells[j] or "nan" for j in columns]
            # Only these can spell a huge number, or one that Python alone would accept.
            if not _UNUSUAL.search(",".join(texts)):
                try:
                    return list(map(float, texts))
                except ValueError:
                    pass
        return [self.parse(cells[j], row, j) for j in columns]

    def parse(self, cell: str, row: int, column: int) -> float:
        """Return the value of a cell; NaN if it is empty or says NA, NaN, None or the like.

        Raises:
            ValueError: it is not a finite number, or has another decimal mark than the others.
        """
        if cell.lower() in _EMPTY:
            return math.nan
        text = cell.removeprefix("'").replace("\u2212", "-")
        if not _PLAIN.fullmatch(text) and (grouped := _GROUPED.fullmatch(text)):
            text = text.replace(grouped[1], "")
        try:
            value = float(text.replace(",", ".").replace("_", "?"))
        except ValueError:
            problem = f"{cell[:40]!r} is not a number. Correct it, or empty the cell."
            raise cell_error(self.path, row, column, problem) from None
        if abs(value) > _FLOAT32_MAX:
            problem = "a number is infinite. Leave missing points empty."
            raise cell_error(self.path, row, column, problem)
        if mark := "," if "," in text else "." if "." in text else "":
            if not self._mark:
                self._mark, self._first = mark, (row, column, cell)
            if mark != self._mark:
                problem = (
                    f"some numbers have a decimal comma, others a point ({cell!r} here, "
                    f"{self._first[2]!r} in row {self._first[0]}). Use one of them throughout."
                )
                raise cell_error(self.path, row, column, problem)
            if mark == self._expected_mark or not _MAYBE_THOUSANDS.fullmatch(text):
                self._certain = True
        return value

    def finish(self) -> None:
        """Raise ValueError if every mark that was seen could also separate thousands."""
        if self._mark and not self._certain:
            row, column, cell = self._first
            problem = (
                f"{cell!r} may have a decimal mark or a thousands separator. Save the table with "
                "commas between cells, decimal points and no thousands separators."
            )
            raise cell_error(self.path, row, column, problem)


class Column(NamedTuple):
    """A column of text: its distinct cells as they first occur, and each row's index (N,) there."""

    values: list[str]
    ids: Array

    def first_row(self, value: str) -> int:
        """Return the first row that has a value."""
        return int((self.ids == self.values.index(value)).argmax())

    def map(self, function: Callable[[str], str]) -> Column:
        """Return the column with a function applied; equal results become one value."""
        distinct: dict[str, int] = {}
        ids = [distinct.setdefault(function(value), len(distinct)) for value in self.values]
        return Column(list(distinct), np.array(ids, np.int32)[self.ids])

    def join(self, other: Column) -> Column:
        """Return the cells of two columns, joined like the parts of a path."""
        first, ids = group_rows(self.ids, other.ids)
        pairs = zip(self.ids[first].tolist(), other.ids[first].tolist())
        paths = ["/".join(filter(None, (self.values[a], other.values[b]))) for a, b in pairs]
        return Column(paths, ids).map(str)


def group_rows(first: Array, second: Array) -> tuple[Array, Array]:
    """Group N rows by two ids from 0; return the first row of each group, and each row's group."""
    keys = first.astype(np.int64) * (int(second.max(initial=0)) + 1) + second
    _, starts, groups = np.unique(keys, return_index=True, return_inverse=True)
    order = np.argsort(starts)
    return starts[order], np.argsort(order).astype(np.int32)[groups]


@dataclass
class Table:
    """A table whose header is known and whose other rows are yet to be read.

    With ``is_result`` it holds the predictions of a recording, which may be of any length.
    """

    path: PathLike
    separator: str
    header: list[Row]  # several rows for DeepLabCut
    body: Iterator[Row]
    is_result: bool = False
    row_numbers: array[int] = field(default_factory=lambda: array("I"))

    def error(self, row: int, column: int, problem: str) -> ValueError:
        """Return the error for a cell of a row that `read` returned; both count from 0."""
        return cell_error(self.path, self.row_numbers[row], column, problem)

    def check_shape(self, rows: int, keypoints: int, cells: int) -> None:
        """Apply the limits, unless a result of ``cells`` numbers is merely long."""
        is_exempt = self.is_result and rows * keypoints <= cells
        check_shape(self.path, 0 if is_exempt else rows, keypoints)

    def read(self, texts: Sequence[int], numbers: Sequence[int]) -> tuple[list[Column], Array]:
        """Return the columns `texts`, and the columns `numbers` as one (N, C) float32 array."""
        parser = NumberParser(self.path, self.separator)
        width = 1 + max(j for _, cells in self.header for j, cell in enumerate(cells) if cell)
        headers = [pad_row(cells, width)[:width] for _, cells in self.header]
        columns = [(j, dict[str, int](), array("i")) for j in texts]
        values = array("f")
        for number, cells in self.data_rows():
            cells += [""] * (width - len(cells))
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
            values.extend(parser.parse_row(cells, number, numbers))
            for j, distinct, ids in columns:
                ids.append(distinct.setdefault(cells[j], len(distinct)))
        parser.finish()
        read = [Column(list(each), np.asarray(ids)).map(unescape_cell) for _, each, ids in columns]
        return read, np.asarray(values).reshape(len(self.row_numbers), len(numbers))

    def data_rows(self) -> Iterator[Row]:
        """Yield the body without notes, and without a last row of totals."""
        previous: Row | None = None
        has_images = label_recurs = is_summary = False
        for number, cells in self.body:
            label = next(filter(None, cells))
            if previous is None:
                has_images = any(map(is_image_name, cells))
            is_single_cell = cells.count("") == len(cells) - 1 and not is_image_name(label)
            if is_single_cell and (
                label.startswith(("#", "```")) or (has_images and not label[0].isdecimal())
            ):
                continue
            if previous:
                yield previous
            label_recurs |= is_summary  # if it recurs, it is the name of a video or keypoint
            previous, is_summary = (number, cells), label.lower().rstrip(":") in _SUMMARIES
        if previous and is_summary and not label_recurs and self.row_numbers:
            message = "'{path}', row {row} is a summary and is left out."
            warn(Finding("summary_row", message, path=self.path, row=previous[0]), stacklevel=2)
        elif previous:
            yield previous

    def locator(self, columns: Sequence[int]) -> Locate:
        """Return a function that describes the place of a value that `read` returned."""
        return lambda row, j: f"row {self.row_numbers[row]}, column {columns[j] + 1}"


def pad_row(cells: list[str], width: int) -> list[str]:
    """Fill a short row with empty cells."""
    return cells + [""] * (width - len(cells))


def is_image_name(name: str) -> bool:
    """Return whether a cell ends in the suffix of an image."""
    return name.lower().endswith(IMAGE_SUFFIXES)


def title_key(title: str) -> str:
    """Return a column title without case, spaces, underscores and unit."""
    return re.sub(rf"{_UNIT}$|[\s_]", "", title[:100].lower())


def first_key(cells: list[str]) -> str:
    """Return the `title_key` of the first cell that is not empty."""
    return title_key(next(filter(None, cells)))


def _read_table_text(path: PathLike, is_result: bool) -> str:
    try:
        return read_text(path)
    except EncodingError:
        text = decode_text(mark_raw_file_names(Path(path).read_bytes(), is_result), path)
    message = (
        "file names in '{path}' are not UTF-8 and are taken byte for byte. If a spreadsheet "
        "saved it, save it as 'CSV UTF-8'."
    )
    warn(Finding("names_not_utf8", message, path=path), stacklevel=2)
    return text


def _open_lines(path: PathLike, is_result: bool) -> tuple[Callable[[], Iterator[str]], int]:
    """Return a function that yields the lines of a table, and their number."""
    if Path(path).is_file() and Path(path).stat().st_size >= MIN_STREAMED_BYTES:
        if not is_result:
            check_file_size(path)
        if stream := stream_lines(path):
            return stream
    text = _read_table_text(path, is_result)
    # io.StringIO would take 4 bytes per character
    return lambda: (m[0] for m in _LINE.finditer(text)), max(text.count("\n"), text.count("\r"))


def open_table(path: PathLike, is_result: bool = False) -> Table:
    """Find the separator and the header; without a known header, take the first row."""
    iter_lines, line_count = _open_lines(path, is_result)
    num_rows, num_bytes = line_count - 4, Path(path).stat().st_size  # less the header
    if not is_result:
        check_shape(path, num_rows)
    start = "".join(line[: 1 << 16] for line in islice(iter_lines(), 4 * _HEADER_SEARCH_ROWS))
    stated = re.match(r'"?sep=([,;\t|])"?[^\r\n]*', start, re.I)

    def read_rows(separator: str) -> Iterator[Row]:
        lines = chain([""], islice(iter_lines(), 1, None)) if stated else iter_lines()
        return iter_rows(path, lines, separator)

    # Not csv.Sniffer, which title rows and decimal commas mislead: the right separator is the one
    # that gives a header.
    separators = [stated[1]] if stated else sorted(",;\t|", key=start.count, reverse=True)
    for separator in separators:
        rows, leading = read_rows(separator), []
        try:
            for row in islice(rows, _HEADER_SEARCH_ROWS):
                leading.append(row)
                if header := _header_ending(leading):
                    # Short rows are padded, so the size of the file does not bound the points.
                    count = sum(axis == "x" for _, axis, _ in point_columns(row[1]))
                    points = num_rows * (count or sum(c in ("x", "X") for c in row[1]))
                    limit = max(MAX_POINTS, is_result * num_bytes // 2)
                    check_limit(path, points, limit, "points (instances x keypoints)")
                    return Table(path, separator, header, rows, is_result)
        except LimitError:
            raise
        except ValueError:  # quotes make no sense with the wrong separator
            continue
    first_line = re.split(r"[\r\n]", start.lstrip("\r\n"), maxsplit=1)[0]
    separator = stated[1] if stated else max(",;\t", key=first_line.count)
    rows = read_rows(separator)
    if not (first := next(rows, None)):
        raise ValueError(f"'{path}' has only empty cells.")
    return Table(path, separator, [first], rows, is_result)


def _header_ending(rows: list[Row]) -> list[Row]:
    """Return the header that ends with the last of `rows`; nothing if there is none."""
    keys = [first_key(cells) for _, cells in rows[-4:]]
    if keys[-2:] == ["bodyparts", "coords"]:
        count = 2 + (keys[-3:-2] == ["individuals"])
        return rows[-count - (keys[-count - 1 : -count] == ["scorer"]) :]
    if keys[-1] in ("scorer", "individuals", "bodyparts"):
        return []
    titles = rows[-1][1]
    axes = {axis for _, axis, _ in point_columns(titles)}
    roles = column_roles(titles)
    names_keypoints = any(key.startswith(("keypoint", "landmark", "joint")) for key in roles)
    is_header = {"x", "y"} <= axes or (names_keypoints and "x" in roles)
    return rows[-1:] if is_header else []


def column_roles(titles: Sequence[str]) -> dict[str, int]:
    """Return the first column of each normalized title.

    A column such as filename or frame_number is also ``other_file`` or ``other_frame``. It stands
    for file or frame only if nothing else identifies the image.
    """
    roles: dict[str, int] = {}
    for j, title in enumerate(titles):
        roles.setdefault(title_key(title), j)
    for alias, role in _ALIASES.items():
        if alias in roles:
            roles.setdefault(role, roles[alias])
    for role, aliases in (("file", _FILE_ALIASES), ("frame", _FRAME_ALIASES)):
        if alternatives := [roles[key] for key in aliases if key in roles]:
            roles[f"other_{role}"] = alternatives[0]
            if not {"file", "frame", "id"} & roles.keys():
                roles[role] = roles.pop(f"other_{role}")
    return roles


def point_columns(titles: Sequence[str]) -> list[tuple[str, str, int]]:
    """Return (keypoint, "x" | "y" | "score", column) for the titles of a wide table."""

    def matching(pattern: re.Pattern[str]) -> list[tuple[str, str, int]]:
        columns = []
        for j, title in enumerate(titles):
            if len(title) < 300 and (match := pattern.fullmatch(unescape_cell(title))):
                axis = match["axis"].lower()
                columns.append((match["name"], "score" if axis in SCORE_TITLES else axis, j))
        return columns

    named, numbered = matching(_NAMED), matching(_NUMBERED)
    # x1, y1, x2, y2 beside named points are the corners of a box
    if any(name == "0" for name, _, _ in numbered) or all(a == "score" for _, a, _ in named):
        return numbered + [column for column in named if column[1] == "score"]
    return named


def gather_points(
    path: PathLike,
    values: Array,
    points: Sequence[tuple[str, dict[str, int]]],
    locate: Locate,
    is_result: bool,
) -> tuple[Array, Array | None]:
    """Return xy (N, J, 2) and scores (N, J) or None, given each point's columns x, y[, score].

    A point is NaN if its score is negative, or 0. In a result, where 0 may be a rounded score, the
    latter holds only for a point at 0, 0.
    """
    has_scores = any("score" in axes for _, axes in points)
    scores = np.full((len(values), len(points)), np.nan, np.float32) if has_scores else None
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
        if scores is not None and "score" in axes:
            score = values[:, axes["score"]]
            is_blank = (score == 0) & ((xy[:, k] == 0).all(axis=1) | (not is_result))
            xy[is_blank | (score < 0), k] = np.nan
            scores[:, k] = np.where(np.isnan(xy[:, k, 0]), np.nan, score)
    return xy, scores


def group_axes(
    path: PathLike,
    columns: Sequence[tuple[Any, str, str]],
    where: Callable[[int], str],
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
