"""Size limits of annotation files; beyond them, readers refuse before they allocate memory.

For scale: COCO's person_keypoints_train2017.json has about 240 MB, 260,000 instances of 17
keypoints and 6 levels of nesting; COCO-WholeBody has 133 keypoints per instance.
"""

from __future__ import annotations

import os
from pathlib import Path
from xml.parsers import expat

import numpy as np

MAX_FILE_BYTES = 1 << 30  # of a text file, which is read into memory as a whole
MAX_YAML_BYTES = 1 << 20
MAX_ROWS = 5_000_000  # rows of a table, or instances
MAX_KEYPOINTS = 2_000  # per instance
MAX_COLUMNS = 16_384  # of a table; also the limit of Excel
MAX_POINTS = 100_000_000  # instances x keypoints, missing points included
MAX_DEPTH = 64  # nesting of JSON, XML and YAML

_CHUNK = 1 << 22
_NOT_JSON_SYNTAX = bytes(set(range(256)) - set(b'"[]{}'))


class LimitError(ValueError):
    """A file exceeds one of the limits of this module."""


def check_limit(path: str | os.PathLike[str], count: int, limit: int, unit: str) -> None:
    """Raise `LimitError` if `count`, a number of `unit` in the file, exceeds `limit`."""
    if count > limit:
        raise LimitError(
            f"'{path}' exceeds the limit of {limit:,} {unit}. Check that it is the right file, or "
            "split it."
        )


def check_file_size(path: str | os.PathLike[str]) -> None:
    """Raise `LimitError` if the file is larger than `MAX_FILE_BYTES`."""
    check_limit(path, Path(path).stat().st_size, MAX_FILE_BYTES, "bytes")


def check_shape(path: str | os.PathLike[str], rows: int, keypoints: int = 0) -> None:
    """Raise `LimitError` if the file has too many rows, keypoints per row, or points in all."""
    check_limit(path, rows, MAX_ROWS, "rows or instances")
    check_limit(path, keypoints, MAX_KEYPOINTS, "keypoints per instance")
    check_limit(path, rows * keypoints, MAX_POINTS, "points (instances x keypoints)")


def check_json_depth(path: str | os.PathLike[str], text: str) -> None:
    """Raise `LimitError` if the JSON `text` nests deeper than `MAX_DEPTH`, without parsing it."""
    depth, quoted, pending = 0, False, b""
    for start in range(0, len(text), _CHUNK):
        chunk = pending + text[start : start + _CHUNK].encode("ascii", "replace")
        chunk = chunk.replace(b"\\\\", b"").replace(b'\\"', b"")
        pending = b"\\" if chunk.endswith(b"\\") else b""  # escapes the next chunk's first byte
        marks = np.frombuffer(chunk.translate(None, _NOT_JSON_SYNTAX), np.uint8)
        if not marks.size:
            continue
        in_string = np.logical_xor.accumulate(marks == ord('"')) ^ quoted
        opens = (marks == ord("[")) | (marks == ord("{"))
        closes = (marks == ord("]")) | (marks == ord("}"))
        levels = depth + np.cumsum((opens.astype(np.int8) - closes) * ~in_string)
        check_limit(path, int(levels.max()), MAX_DEPTH, "levels of nesting")
        depth, quoted = int(levels[-1]), bool(in_string[-1])


def check_xml_depth(path: str | os.PathLike[str], text: str) -> None:
    """Raise `LimitError` if the XML `text` nests deeper than `MAX_DEPTH` or defines entities.

    Entities can expand without bound. Malformed XML is left to the parser to report.
    """
    depth = 0

    def enter(*_: object) -> None:
        nonlocal depth
        depth += 1
        check_limit(path, depth, MAX_DEPTH, "levels of nesting")

    def leave(*_: object) -> None:
        nonlocal depth
        depth -= 1

    def refuse_entity(*_: object) -> None:
        raise LimitError(f"'{path}' defines entities. Export the annotations again without them.")

    parser = expat.ParserCreate("utf-8")
    parser.StartElementHandler, parser.EndElementHandler = enter, leave
    parser.EntityDeclHandler = refuse_entity
    try:
        for start in range(0, len(text), _CHUNK):
            parser.Parse(text[start : start + _CHUNK].encode("utf-8", "replace"))
    except expat.ExpatError:
        return
