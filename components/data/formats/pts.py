"""Read annotation files of specific datasets: Penn Action `.mat` and 300-W `.pts`."""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from components.data.formats.labels import (
    MISSING,
    OCCLUDED,
    VISIBLE,
    Labels,
    make_labels,
)
from components.data.formats.limits import check_shape
from components.data.formats.text import read_text
from components.data.media.files import natural_sort_key

PENN_ACTION = (
    "head",
    "left_shoulder",
    "right_shoulder",
    "left_elbow",
    "right_elbow",
    "left_wrist",
    "right_wrist",
    "left_hip",
    "right_hip",
    "left_knee",
    "right_knee",
    "left_ankle",
    "right_ankle",
)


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
FACE_FLIPS = (
    *((j, 16 - j) for j in range(8)),
    *((j, 43 - j) for j in range(17, 22)),
    *((31, 35), (32, 34), (36, 45), (37, 44), (38, 43), (39, 42), (40, 47), (41, 46)),
    *((48, 54), (49, 53), (50, 52), (59, 55), (58, 56), (60, 64), (61, 63), (67, 65)),
)


class PennActionClip(NamedTuple):
    """A label file of Penn Action; pixels count from 0.

    Shapes: xy (T, 13, 2) float64; visible (T, 13), COCO's flags; boxes (T, 4) left, top, width,
        height; size (width, height).
    """

    action: str
    view: str
    train: bool
    xy: NDArray[np.float64]
    visible: NDArray[np.int64]
    boxes: NDArray[np.float64]
    size: tuple[int, int]


def read_penn_action_clip(label: Path) -> PennActionClip:
    """Read a label file `NNNN.mat`.

    A joint marked invisible counts as missing if it lies in the top left corner, where the dataset
    leaves joints that were not placed, and as occluded otherwise.

    Raises:
        ValueError: it is not a Penn Action label file.
    """
    from scipy.io import loadmat  # slow to import
    from scipy.io.matlab import MatReadError

    try:
        mat = loadmat(label)
        # some files store small unsigned integers, which would overflow below
        points = np.stack([mat["x"], mat["y"]], -1).astype(np.float64)
        is_visible = mat["visibility"].astype(bool)
        action, view = str(mat["action"][0]), str(mat["pose"][0])
        height, width = mat["dimensions"].astype(int).ravel()[:2].tolist()
        corners = mat["bbox"].astype(np.float64).reshape(-1, 4) - 1
        train = int(mat["train"].astype(int).ravel()[0]) == 1
    except (KeyError, ValueError, IndexError, NotImplementedError, MatReadError) as error:
        raise ValueError(f"'{label}' is not a Penn Action label file ({error}).") from error
    placed = (points > 1).any(-1)
    visible = np.where(is_visible, VISIBLE, np.where(placed, OCCLUDED, MISSING))
    # some videos have fewer boxes than frames: the last one stays
    corners = corners[np.minimum(np.arange(len(points)), len(corners) - 1)]
    boxes = np.hstack((corners[:, :2], corners[:, 2:] - corners[:, :2]))
    return PennActionClip(action, view, train, points - 1, visible, boxes, (width, height))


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
    files = _label_files(path, ".pts")
    root = Path(path) if Path(path).is_dir() else Path(path).parent
    count = len(read_pts_file(files[0]))
    check_shape(path, len(files), count)
    xy = np.stack([read_pts_file(file, count) for file in files])
    names = map(str, range(count))
    return make_labels(names, (f.relative_to(root).as_posix() for f in files), xy)


def _label_files(path: str | os.PathLike[str], suffix: str) -> list[Path]:
    path = Path(path)
    files = sorted(path.rglob(f"[!.]*{suffix}"), key=natural_sort_key) if path.is_dir() else [path]
    if not files or not files[0].is_file():
        raise FileNotFoundError(f"no {suffix} file at '{path}'. Pass a file or a folder of them.")
    return files
