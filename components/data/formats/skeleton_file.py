"""The limbs between keypoints as a file, which the annotation page writes and pose priors read."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from pathlib import Path

from components.data.formats.text import read_text
from registry.io.atomic import write_json

SKELETON_FILE = "skeleton.json"  # in the folder of a dataset

Skeleton = list[tuple[str, str]]  # by name, so that it outlasts a change of the keypoints


def named_edges(names: Sequence[str], edges: Iterable[Sequence[int]]) -> Skeleton:
    """Return edges between indices as pairs of names."""
    return [(names[a], names[b]) for a, b in edges]


def read_skeleton(file: Path) -> Skeleton:
    """Read a JSON list of pairs of names.

    Raises:
        ValueError: the file holds something else.
    """
    try:
        return [(str(a), str(b)) for a, b in json.loads(read_text(file))]
    except (TypeError, ValueError) as error:
        is_syntax = isinstance(error, json.JSONDecodeError)
        reason = f" It is no valid JSON: {error}." if is_syntax else ""
        raise ValueError(
            f"'{file}' is not a list of pairs of names, such as "
            f'[["nose", "tail"]].{reason} Correct or delete it.'
        ) from error


def write_skeleton(file: Path, skeleton: Skeleton) -> None:
    """Write a skeleton atomically."""
    write_json(file, skeleton, indent=None)
