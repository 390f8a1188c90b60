"""Size limits of annotation files; beyond them, readers refuse before they allocate arrays.

For scale: COCO's person_keypoints_train2017.json has about 240 MB, 260,000 instances of 17
keypoints; COCO-WholeBody has 133 keypoints per instance.
"""

import os
from pathlib import Path

MAX_FILE_BYTES = 1 << 30  # of a text file, which is read into memory as a whole
MAX_YAML_BYTES = 1 << 20
MAX_ROWS = 5_000_000  # rows of a table, or instances
MAX_KEYPOINTS = 2_000  # per instance
MAX_COLUMNS = 16_384  # of a table; also the limit of Excel
MAX_POINTS = 100_000_000  # instances x keypoints, missing points included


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
