"""Cells of CSV files as spreadsheets save and open them: rows, numbers and formula escapes."""

from __future__ import annotations

import csv
import math
import os
import re
from collections.abc import Iterator

from components.data.formats.limits import MAX_COLUMNS, check_limit

Row = tuple[int, list[str]]  # the row's number in a spreadsheet, and its cells

_FORMULA = re.compile(r"'*(?:\s*[=+\-@]|[\t\r])")
_LINE = re.compile(r"[^\r\n]+(?:\r\n?|\n)?|\r\n?|\n")
_EMPTY = {"", "na", "n/a", "#n/a", "<na>", "nan", "none", "null", "-", "\u2013", "\u2014"}
_PLAIN = re.compile(r"[-+]?\d*(?:([.,])\d*)?(?:e[-+]?\d+)?", re.IGNORECASE)
_GROUPED = re.compile(r"[-+]?[1-9]\d{0,2}([,.' \u2019\xa0\u202f])\d{3}(?!\1)(?:[.,]\d+)?")
_MAYBE_THOUSANDS = re.compile(r"[-+]?[1-9]\d?[.,]\d{3}")
_FLOAT32_MAX = 3.4028235e38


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


def cell_error(path: str | os.PathLike[str], row: int, column: int, problem: str) -> ValueError:
    """Return the error for a cell; `row` counts from 1 and `column` from 0."""
    return ValueError(f"'{path}', row {row}, column {column + 1}: {problem}")


def iter_rows(path: str | os.PathLike[str], text: str, separator: str) -> Iterator[Row]:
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

    def __init__(self, path: str | os.PathLike[str], separator: str) -> None:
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
