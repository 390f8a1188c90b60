"""A pose prior read straight from Penn Action's label files, without preparing the data set."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np

from components._compat.annotations import Annotations, make_annotations
from components.data.formats.labels import MISSING, OCCLUDED, VISIBLE
from components.data.formats.penn_300w import PENN_ACTION
from components.data.media.files import natural_sort_key
from registry.roles import DATASETS

_Poses: Any = DATASETS.get("datasets/poses")


@DATASETS.register_module("datasets/penn_action_poses")
class PennActionPoses(_Poses):  # type: ignore[misc]
    """What ``datasets/poses`` with ``format="penn_action"`` is translated to.

    Args:
        actions, views, stride: see :func:`read_penn_action`.
        **arguments: those of ``datasets/poses``.
    """

    def __init__(
        self,
        *,
        actions: Sequence[str] = (),
        views: Sequence[str] = (),
        stride: int = 1,
        **arguments: Any,
    ) -> None:
        # an attribute, not an override: ``self`` may be a plain datasets/poses
        self._read = lambda source, split: read_penn_action(
            source, actions=actions, views=views, stride=stride
        ).to_labels()
        _Poses.__init__(self, **arguments)


def read_penn_action(
    path: str | os.PathLike[str],
    *,
    actions: Sequence[str] = (),
    views: Sequence[str] = (),
    stride: int = 1,
) -> Annotations:
    """Read Penn Action labels, one `NNNN.mat` or a folder of them; pixels become 0-based.

    A joint marked invisible is occluded if it was placed, and missing if it lies in the top left
    corner, where the data set leaves what was not.

    Args:
        path: label file or folder.
        actions: keep these actions only, such as "jumping_jacks"; all if empty.
        views: keep videos seen from "front", "back", "left" or "right" only; all if empty.
        stride: keep every stride-th frame of each video.

    Raises:
        FileNotFoundError: there is no such file, or no label in the folder.
        ValueError: a file is no Penn Action label, or no video passes the filters.
    """
    from scipy.io import loadmat  # slow to import
    from scipy.io.matlab import MatReadError

    files, xy, visible, sizes = [], [], [], []
    for label in _label_files(Path(path)):
        try:
            mat = loadmat(label)
            # some files store small unsigned integers, which would overflow below
            points = np.stack([mat["x"], mat["y"]], -1).astype(np.float64)
            seen = mat["visibility"].astype(bool)
            action, view = str(mat["action"][0]), str(mat["pose"][0])
            height, width = mat["dimensions"].astype(int).ravel()[:2]
        except (KeyError, ValueError, IndexError, NotImplementedError, MatReadError) as error:
            raise ValueError(f"'{label}' is no Penn Action label ({error}).") from error
        if (actions and action not in actions) or (views and view not in views):
            continue
        placed = (points > 1).any(-1)
        flags = np.where(seen, VISIBLE, np.where(placed, OCCLUDED, MISSING))
        frames = range(0, len(points), stride)
        files += [f"{label.stem}/{t + 1:06d}.jpg" for t in frames]
        sizes += [(width, height)] * len(frames)
        xy.append(points[::stride] - 1)
        visible.append(flags[::stride])
    if not files:
        raise ValueError(f"no video at '{path}' has actions={actions} and views={views}.")
    return make_annotations(PENN_ACTION, files, np.concatenate(xy), np.concatenate(visible), sizes)


def _label_files(path: Path) -> list[Path]:
    files = sorted(path.rglob("*.mat"), key=natural_sort_key) if path.is_dir() else [path]
    if not files or not files[0].is_file():
        raise FileNotFoundError(f"no .mat file at '{path}'. Give one, or a folder of them.")
    return files
