"""Keypoint annotations in memory, as all readers return them."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from components.data.formats.limits import check_shape

Array = NDArray[Any]
Locate = Callable[[int, int], str]  # describes the place of values[row, column] in the file

MISSING, OCCLUDED, VISIBLE = 0, 1, 2  # COCO's flags


@dataclass(frozen=True, eq=False)
class Annotations:
    """Keypoints of N instances, one instance per row.

    Shapes: xy (N, J, 2) float32, original pixels with centres at integers, 0 where missing;
        visible (N, J) uint8, COCO's flags: 0 missing, 1 placed but occluded, 2 visible;
        sizes (N, 2) int, width and height of the image, 0 where unknown;
        scores (N, J) float32, confidence of a model in its points, in (0, 1]; None for annotations.

    Args:
        names: names of the J keypoints.
        edges: pairs of keypoint indices that form limbs.
        files: the image of each row, or `video/000012` for frame 12 of a video.
        individuals: per row, what distinguishes the instances of one image; empty if nothing does.
    """

    names: tuple[str, ...]
    edges: tuple[tuple[int, int], ...]
    files: tuple[str, ...]
    xy: Array
    visible: Array
    sizes: Array
    scores: Array | None = None
    individuals: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        n, j = len(self.files), len(self.names)
        shapes = {"xy": (n, j, 2), "visible": (n, j), "sizes": (n, 2)}
        if self.scores is not None:
            shapes["scores"] = (n, j)
        for field, shape in shapes.items():
            if (actual := getattr(self, field).shape) != shape:
                raise ValueError(f"Annotations.{field} has shape {actual}; it must be {shape}.")


def make_annotations(
    names: Iterable[str],
    files: Iterable[str],
    xy: Any,
    visible: Any,
    sizes: Any = None,
    edges: Iterable[tuple[int, int]] = (),
    scores: Any = None,
    individuals: Iterable[object] = (),
) -> Annotations:
    """Build `Annotations` from raw numbers: non-finite points become missing."""
    files, xy = tuple(files), np.asarray(xy, np.float32)
    present = np.isfinite(xy).all(-1) & (np.asarray(visible) > MISSING)
    return Annotations(
        names=tuple(names),
        edges=tuple(edges),
        files=files,
        xy=np.where(present[..., None], xy, np.float32(0)),
        visible=np.where(present, visible, MISSING).astype(np.uint8),
        sizes=np.zeros((len(files), 2), int) if sizes is None else np.asarray(sizes, int),
        scores=None if scores is None else np.asarray(scores, np.float32),
        individuals=tuple(map(str, individuals)),
    )


class NamedPoints(NamedTuple):
    """An instance: its image, the stated width and height or 0, and x, y and flag by name."""

    file: str
    size: tuple[int, int]
    points: dict[str, tuple[float, float, int]]


def from_named_points(
    path: str | os.PathLike[str],
    instances: Sequence[NamedPoints],
    order: Iterable[str] = (),
    edges: Iterable[tuple[str, str]] = (),
) -> Annotations:
    """Build `Annotations` from instances that name their points; empty ones are left out.

    Args:
        path: the file, for messages.
        instances: its content.
        order: of the keypoints; those that it lacks follow as they occur.
        edges: pairs of names; those with an unknown name are left out.

    Raises:
        ValueError: no instance has a point, a coordinate is not finite, or a limit is exceeded.
    """
    instances = [each for each in instances if any(flag for *_, flag in each.points.values())]
    if not instances:
        raise ValueError(f"'{path}' has no keypoints. Does it hold only boxes or predictions?")
    used = dict.fromkeys(name for each in instances for name in each.points)
    names = dict.fromkeys([*(name for name in order if name in used), *used])
    check_shape(path, len(instances), len(names))
    columns = {name: column for column, name in enumerate(names)}
    values = np.zeros((len(instances), len(names), 3))
    for row, each in enumerate(instances):
        values[row, [columns[name] for name in each.points]] = list(each.points.values())
        if not (np.abs(values[row]) <= np.finfo(np.float32).max).all():
            raise ValueError(f"'{path}': a point of '{each.file}' is not finite. Remove it.")
    return make_annotations(
        names,
        (each.file for each in instances),
        values[..., :2],
        values[..., 2],
        [each.size for each in instances],
        dict.fromkeys((columns[a], columns[b]) for a, b in edges if a in names and b in names),
        individuals=range(len(instances)),
    )


def keypoint_indices(names: tuple[str, ...], wanted: Iterable[str | int]) -> tuple[int, ...]:
    """Return the positions of keypoints given by name or by position.

    Raises:
        ValueError: a keypoint does not exist.
    """
    wanted = tuple(wanted)
    for key in wanted:
        if key not in (names if isinstance(key, str) else range(len(names))):
            raise ValueError(f"no keypoint {key!r} among these {len(names)}: {', '.join(names)}.")
    return tuple(names.index(key) if isinstance(key, str) else key for key in wanted)


def gather_points(
    path: str | os.PathLike[str],
    values: Array,
    points: Sequence[tuple[str, dict[str, int]]],
    locate: Locate,
) -> Array:
    """Return xy (N, J, 2), NaN where missing, given each point's columns x, y[, score]."""
    xy = np.empty((len(values), len(points), 2), np.float32)
    for k, (name, axes) in enumerate(points):
        xy[:, k] = values[:, [axes["x"], axes["y"]]]
        empty = np.isnan(xy[:, k])
        if (half := empty[:, 0] != empty[:, 1]).any():
            row = int(half.argmax())
            given, absent = "yx" if empty[row, 0] else "xy"
            raise ValueError(
                f"'{path}', {locate(row, axes[absent])}: {name} has {given} but no {absent}. Fill "
                "in both, or leave both empty."
            )
        if "score" in axes:
            xy[values[:, axes["score"]] <= 0, k] = np.nan
    return xy


def group_axes(
    path: str | os.PathLike[str],
    columns: Sequence[tuple[Any, str, str]],
    where: Callable[[int], str],
) -> dict[Any, dict[str, int]]:
    """Group columns (point's key, point's name, axis) by point; each must have one x and one y."""
    points: dict[Any, dict[str, int]] = {}
    for j, (key, name, axis) in enumerate(columns):
        if points.setdefault(key, {}).setdefault(axis, j) != j:
            raise ValueError(
                f"'{path}', {where(j)}: column {name + '_' + axis!r} occurs twice. Remove one."
            )
    for axes in points.values():
        if ("x" in axes) != ("y" in axes):
            given, absent = "xy" if "x" in axes else "yx"
            raise ValueError(
                f"'{path}', {where(axes[given])}: keypoint {columns[axes[given]][1]!r} has a "
                f"column for {given} but not for {absent}. Add it, or correct its title."
            )
    return {key: axes for key, axes in points.items() if "x" in axes}
