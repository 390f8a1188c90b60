"""Read the `.pts` files of 300-W, and name the 68 points of its faces."""

import os
import re
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from components.data.formats.labels import Labels, make_labels
from components.data.formats.limits import check_shape
from components.data.formats.text import read_text
from components.data.media.files import natural_sort_key

# the 68 points of Multi-PIE, 300-W and many others: lines as (first, last, closed)
_LINES = {
    "jaw": (0, 16, False),
    "right_brow": (17, 21, False),
    "left_brow": (22, 26, False),
    "bridge": (27, 30, False),
    "nostrils": (31, 35, False),
    "right_eye": (36, 41, True),
    "left_eye": (42, 47, True),
    "outer_lips": (48, 59, True),
    "inner_lips": (60, 67, True),
}
FACE_NAMES = tuple(
    f"{line}_{j - first}"
    for line, (first, last, _) in _LINES.items()
    for j in range(first, last + 1)
)
FACE_EDGES = tuple(
    pair
    for first, last, closed in _LINES.values()
    for pair in (*((j, j + 1) for j in range(first, last)), *(((last, first),) if closed else ()))
)
FACE_GROUPS = {  # parts that are no whole line
    "chin": tuple(range(5, 12)),
    "upper_lip": (*range(49, 54), 61, 62, 63),
    "lower_lip": (*range(55, 60), 65, 66, 67),
}
FACE_FLIPS = (
    *((j, 16 - j) for j in range(8)),
    *((j, 43 - j) for j in range(17, 22)),
    *((31, 35), (32, 34), (36, 45), (37, 44), (38, 43), (39, 42), (40, 47), (41, 46)),
    *((48, 54), (49, 53), (50, 52), (59, 55), (58, 56), (60, 64), (61, 63), (67, 65)),
)


def read_pts_file(file: Path, count: int | None = None) -> NDArray[np.float64]:
    """Return the points (J, 2) of a `.pts` file; pixels become 0-based.

    Raises:
        ValueError: it is not a `.pts` file, or does not have `count` points.
    """
    match = re.search(r"n_points:\s*(\d+)\s*\{([^}]*)\}", read_text(file))
    check_shape(file, 0, int(match[1][:18]) if match else 0)
    if not match or len(cells := match[2].split(maxsplit=2 * int(match[1]))) != 2 * int(match[1]):
        raise ValueError(
            f"'{file}' is not a .pts file ('n_points: N', then N lines 'x y' in braces)."
        )
    try:
        points: NDArray[np.float64] = np.array(cells, np.float64).reshape(-1, 2) - 1
    except ValueError as error:
        raise ValueError(f"'{file}': {error}. Write two numbers for each point.") from error
    if (half := np.isfinite(points).sum(axis=1) == 1).any():
        raise ValueError(
            f"'{file}': point {half.argmax() + 1} has only one of x and y. Correct it."
        )
    if count not in (None, len(points)):
        raise ValueError(f"'{file}' has {len(points)} points instead of {count}.")
    return points


def read_pts(path: str | os.PathLike[str]) -> Labels:
    """Read `.pts` files, one or all below a folder; pixels become 0-based.

    Raises:
        FileNotFoundError: the file does not exist, or the folder has no `.pts` files.
        ValueError: a file is empty, not a `.pts` file, or differs from the rest in number of
            points.
    """
    root, files = Path(path).parent, [Path(path)]
    if Path(path).is_dir():
        root, files = Path(path), sorted(Path(path).rglob("[!.]*.pts"), key=natural_sort_key)
    if not files or not files[0].is_file():
        raise FileNotFoundError(f"no .pts file at '{path}'. Pass a file or a folder of them.")
    count = len(read_pts_file(files[0]))
    check_shape(path, len(files), count)
    xy = np.stack([read_pts_file(file, count) for file in files])
    names = map(str, range(count))
    return make_labels(names, (f.relative_to(root).as_posix() for f in files), xy)
