"""CSV files as spreadsheets save them: separators, the header, numbers and formula escapes."""

from __future__ import annotations

import csv
import math
import os
import re
import warnings
from array import array
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path

import numpy as np

from components.data.formats.annotations import Array, Locate
from components.data.formats.limits import (
    MAX_COLUMNS,
    MAX_POINTS,
    LimitError,
    check_limit,
    check_shape,
)
from components.data.formats.text import EncodingError, read_text
from components.data.media.files import IMAGE_SUFFIXES

PathLike = str | os.PathLike[str]
Row = tuple[int, list[str]]  # the row's number in a spreadsheet, and its cells

_FORMULA = re.compile(r"'*(?:\s*[=+\-@]|[\t\r])")
_LINE = re.compile(r"[^\r\n]+(?:\r\n?|\n)?|\r\n?|\n")
_EMPTY = {"", "na", "n/a", "#n/a", "<na>", "nan", "none", "null", "-", "\u2013", "\u2014"}
_PLAIN = re.compile(r"[-+]?\d*(?:([.,])\d*)?(?:e[-+]?\d+)?", re.IGNORECASE)
_GROUPED = re.compile(r"[-+]?[1-9]\d{0,2}([,.' \u2019\xa0\u202f])\d{3}(?!\1)(?:[.,]\d+)?")
_MAYBE_THOUSANDS = re.compile(r"[-+]?[1-9]\d?[.,]\d{3}")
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
}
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


def iter_rows(path: PathLike, text: str, separator: str) -> Iterator[Row]:
    """Yield the rows that are not empty, without spaces around cells.

    Raises:
        ValueError: a row is too long, or a quote is never closed.
    """
    exhausted = False

    def lines() -> Iterator[str]:
        nonlocal exhausted
        for match in _LINE.finditer(text):  # io.StringIO would take 4 bytes per character
            check_limit(path, match[0].count(separator) + 1, MAX_COLUMNS, "columns")
            yield match[0]
        exhausted = True

    number = 0
    try:
        for number, row in enumerate(
            csv.reader(lines(), delimiter=separator, skipinitialspace=True), 1
        ):
            if exhausted:
                raise cell_error(path, number, len(row) - 1, "a quote is never closed. Remove it.")
            cells = [cell.strip() for cell in row]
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

    def parse(self, cell: str, row: int, column: int) -> float:
        """Return the value of a cell; NaN if it is empty or says NA, NaN, None or the like.

        Raises:
            ValueError: it is not a finite number, or has another decimal mark than the others.
        """
        if self._certain and self._mark == "." and "_" not in cell:  # the common case, made fast
            try:
                if abs(value := float(cell)) <= _FLOAT32_MAX:
                    return value
            except ValueError:
                pass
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


@dataclass
class Table:
    """A table whose header is known and whose other rows are yet to be read."""

    path: PathLike
    separator: str
    header: list[Row]  # several rows for DeepLabCut
    body: Iterator[Row]
    row_numbers: array[int] = field(default_factory=lambda: array("q"))

    def error(self, row: int, column: int, problem: str) -> ValueError:
        """Return the error for a cell of a row that `read` returned; both count from 0."""
        return cell_error(self.path, self.row_numbers[row], column, problem)

    def read(self, texts: Sequence[int], numbers: Sequence[int]) -> tuple[list[list[str]], Array]:
        """Return the columns `texts` as lists, and the columns `numbers` as one (N, C) array."""
        parser = NumberParser(self.path, self.separator)
        width = 1 + max(j for _, cells in self.header for j, cell in enumerate(cells) if cell)
        headers = [pad_row(cells, width)[:width] for _, cells in self.header]
        columns: list[list[str]] = [[] for _ in texts]
        values = array("d")
        for number, cells in self._data_rows():
            cells = pad_row(cells, width)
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
        return columns, np.asarray(values).reshape(len(self.row_numbers), len(numbers))

    def _data_rows(self) -> Iterator[Row]:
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
            warnings.warn(
                f"'{self.path}', row {previous[0]} is a summary and is left out.", stacklevel=2
            )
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


def open_table(path: PathLike) -> Table:
    """Find the separator and the header; without a known header, take the first row."""
    text = _read_table_text(path)
    line_count = max(text.count("\n"), text.count("\r"))
    check_shape(path, line_count - 4)  # less the header
    stated = re.match(r'"?sep=([,;\t|])"?[^\r\n]*', text, re.I)
    text = text[stated.end() :] if stated else text
    start = text[: 1 << 16]
    separators = [stated[1]] if stated else sorted(",;\t|", key=start.count, reverse=True)
    for separator in separators:
        rows, leading = iter_rows(path, text, separator), []
        try:
            for row in islice(rows, _HEADER_SEARCH_ROWS):
                leading.append(row)
                if header := _header_ending(leading):
                    # Short rows are padded, so the size of the file does not bound the points.
                    count = sum(axis == "x" for _, axis, _ in point_columns(row[1]))
                    points = (line_count - 4) * (count or sum(c in ("x", "X") for c in row[1]))
                    check_limit(path, points, MAX_POINTS, "points (instances x keypoints)")
                    return Table(path, separator, header, rows)
        except LimitError:
            raise
        except ValueError:  # quotes make no sense with the wrong separator
            continue
    first_line = re.split(r"[\r\n]", start.lstrip("\r\n"), maxsplit=1)[0]
    separator = stated[1] if stated else max(",;\t", key=first_line.count)
    rows = iter_rows(path, text, separator)
    if not (first := next(rows, None)):
        raise ValueError(f"'{path}' has only empty cells.")
    return Table(path, separator, [first], rows)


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
    is_header = {"x", "y"} <= axes or (
        "keypoint" in (roles := column_roles(titles)) and "x" in roles
    )
    return rows[-1:] if is_header else []


def column_roles(titles: Sequence[str]) -> dict[str, int]:
    """Return the first column of each normalized title."""
    roles: dict[str, int] = {}
    for j, title in enumerate(titles):
        roles.setdefault(title_key(title), j)
    for alias, role in _ALIASES.items():
        if alias in roles:
            roles.setdefault(role, roles[alias])
    alternatives = [roles[key] for key in _FILE_ALIASES if key in roles]
    if alternatives and not {"file", "frame", "id"} & roles.keys():
        roles["file"] = alternatives[0]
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
