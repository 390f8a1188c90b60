"""A sample of the files of a published dataset, by which a change to it is noticed."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from pathlib import Path

from registry.data.loader import evenly_spaced

NUM_SAMPLED_FILES = 200  # a release has up to a million, often on a network file system


def sample_files(path_of: Callable[[int], Path], num_items: int) -> list[Path]:
    """Return the files of evenly spaced items, from the first to the last.

    Args:
        path_of: returns the file of an item. If it raises FileNotFoundError, the item is left out,
            since reading that item reports it.
        num_items: the length of the dataset.
    """
    files = []
    for index in evenly_spaced(num_items, NUM_SAMPLED_FILES):
        with contextlib.suppress(FileNotFoundError):
            files.append(path_of(index))
    return files
