"""Read and write keypoint tables as CSV."""

from __future__ import annotations

import csv
import io
import os
import re

from components.data.formats.text import read_text

PathLike = str | os.PathLike[str]
NUMBER = re.compile(r"[-+]?\d+([.,])\d+(e[-+]?\d+)?", re.IGNORECASE)


def read_rows(path: PathLike) -> list[list[str]]:
    """Return the cells of a CSV file, without empty rows and without spaces around cells.

    Spreadsheets also separate cells by semicolons or tabs, and then may write decimal commas; these
    become points.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is empty or not a CSV file, its rows differ in length, or some of its numbers
            have a decimal comma and others a point.
    """
    text = re.sub(r"\Asep=.\s+", "", read_text(path))  # a line that tells spreadsheets
    first = re.split(r"[\r\n]", text.lstrip("\r\n"), maxsplit=1)[0]
    separator = max(",;\t", key=first.count)
    lines = csv.reader(io.StringIO(text, newline=""), delimiter=separator)
    try:
        rows = [[cell.strip() for cell in line] for line in lines if "".join(line).strip()]
    except csv.Error as error:  # endless cells
        raise ValueError(f"'{path}' is not a CSV file: {error}.") from error
    if not rows:
        raise ValueError(f"'{path}' has only empty cells.")
    for number, row in enumerate(rows, 1):
        if len(row) != len(rows[0]):
            raise ValueError(
                f"row {number} of '{path}' has {len(row)} cells instead of {len(rows[0])}."
            )
    if separator == ",":
        return rows
    marks = {found[1] for row in rows for cell in row if (found := NUMBER.fullmatch(cell))}
    if len(marks) > 1:
        raise ValueError(
            f"some numbers in '{path}' have a decimal comma, others a point. Use one of them."
        )
    if "," in marks:
        rows = [[c.replace(",", ".") if NUMBER.fullmatch(c) else c for c in row] for row in rows]
    return rows
