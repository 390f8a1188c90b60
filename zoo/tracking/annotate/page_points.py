"""Keypoints as the labelling page sends and gets them, as arrays, and merged between tabs.

A point is placed, hidden or not yet decided. The page has ``[x, y]`` in fractions of the frame's
width and height, ``"hidden"`` or None for these. An array has its position in [-1, 1], infinity
or NaN, so that a point's state goes wherever its animal goes.
"""

import math
from collections.abc import Sequence
from typing import Any

import numpy as np

from registry.assignment import match
from registry.type_aliases import Array

HIDDEN = "hidden"

PagePoints = list[list[float] | str | None]
MAX_DISTANCE = 0.03  # between two copies of one animal; the frame is 2 wide
ROUNDING = 2e-3  # of a point that has been written to the table and read again


def to_page(instances: Array) -> list[PagePoints]:
    """Return keypoints (N, J, 2) for the page."""
    return [
        [None if math.isnan(x) else HIDDEN if math.isinf(x) else [x, y] for x, y in points]
        for points in ((instances + 1) / 2).tolist()
    ]


def from_page(instances: Sequence[Sequence[Any]], count: int) -> Array:
    """Return the page's instances of ``count`` keypoints as (N, J, 2) float64.

    Raises:
        ValueError: an instance has another number of points, or one is no position.
    """
    xy = np.full((len(instances), count, 2), np.nan)
    for row, points in zip(xy, instances):
        if len(points) != count:
            raise ValueError(f"a frame has {count} points for each animal")
        for j, point in enumerate(points):
            if isinstance(point, str) and point == HIDDEN:
                row[j] = np.inf
            elif point is not None:
                row[j] = 2 * np.asarray_chkfinite(point, float).reshape(2) - 1
    return xy


def only_placed(instances: Array) -> Array:
    """Return keypoints in which the hidden ones are NaN too."""
    return np.where(np.isinf(instances), np.nan, instances)


def merge_edit(base: Array, edited: Array, saved: Array, *, is_single: bool) -> Array:
    """Apply to the saved instances of a frame the changes that lead from ``base`` to ``edited``.

    Only the points that the edit has placed, moved or hidden are changed. An animal that it has
    deleted stays if someone else has changed it since.

    Args:
        base, edited: the frame as a tab knew it before its edit, and after it.
        saved: the frame as it is saved now.
        is_single: whether the set shows one animal, so that all its points belong together.

    Shapes:
        three of (N, J, 2), each with its own N -> (N, J, 2)
    """
    if base.shape == saved.shape and _is_close(base, saved).all():
        merged = edited.copy()
        # Another tab may have moved a point by less than the rounding.
        is_untouched = is_same(edited[:, None], base) & np.isfinite(base[..., 0])
        rows, sources, points = is_untouched.nonzero()
        merged[rows, points] = saved[sources, points]
        return merged
    is_single = is_single and max(map(len, (base, edited, saved))) <= 1
    edited_of, saved_of = (_pair(base, other, is_single) for other in (edited, saved))
    merged, added = saved.copy(), []
    for index, before in enumerate(base):
        after = edited[edited_of[index]] if index in edited_of else None
        if index not in saved_of:
            added += [after] if after is not None and not is_same(before, after).all() else []
        elif after is not None:
            is_changed = ~is_same(before, after)
            merged[saved_of[index], is_changed] = after[is_changed]
        elif _is_close(before, saved[saved_of[index]]).all():
            merged[saved_of[index]] = np.nan
    new = np.delete(edited, list(edited_of.values()), axis=0)
    new_elsewhere = np.setdiff1d(range(len(saved)), list(saved_of.values())).astype(int)
    twins = _pair(new, saved[new_elsewhere], is_single)
    for index, pose in enumerate(new):
        if index in twins:
            is_decided = ~np.isnan(pose[:, 0])
            merged[new_elsewhere[twins[index]], is_decided] = pose[is_decided]
        else:
            added.append(pose)
    merged = np.concatenate((merged, np.reshape(added, (-1, *merged.shape[1:]))))
    return merged[~np.isnan(merged).all(axis=(1, 2))]


def is_same(first: Array, second: Array) -> Array:
    """Return for each point (..., 2) whether a tab has left its place and state as they were.

    The comparison is exact, since a move of any size is an edit, and small ones add up.
    """
    is_equal = (first == second) | (np.isnan(first) & np.isnan(second))
    return np.asarray(is_equal.all(axis=-1))


def _is_close(first: Array, second: Array) -> Array:
    """Return `is_same` for points of which one may have been read from the table."""
    is_close = np.isclose(first, second, rtol=0, atol=ROUNDING, equal_nan=True)
    return np.asarray(is_close.all(axis=-1))


def _pair(first: Array, second: Array, is_single: bool) -> dict[int, int]:
    """Return which instance of ``second`` each of ``first`` is, by their nearest same keypoint."""
    distances = np.linalg.norm(only_placed(first)[:, None] - only_placed(second), axis=-1)
    nearest = np.fmin.reduce(distances, axis=-1, initial=2 * MAX_DISTANCE)
    # An animal whose points are all hidden or undecided has no place to be known by.
    nearest[np.ix_(*(~np.isfinite(each).any(axis=(1, 2)) for each in (first, second)))] = 0
    rows, columns = match(nearest, np.inf if is_single else MAX_DISTANCE)
    return dict(zip(rows.tolist(), columns.tolist()))
