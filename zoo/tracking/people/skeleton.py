"""Fit a skeleton to the joints of a whole clip: its build, and its size in each frame.

A bone looks short if the person is far away, if it is short, or if it points at the camera. Most
bones of a frame lie across the view, which gives the size, and most bones do so at some time, which
gives the build. What remains is foreshortening.

Legend: T frames, B bones. Joints (T, 15, 2) are in pixels, and NaN where they are unknown.
"""

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy.ndimage import median_filter

from registry.type_aliases import Array
from zoo.tracking.people.anatomy import (
    FOREARMS,
    HEAD,
    HEAD_TOP,
    HIPS,
    JOINTS,
    NECK,
    PARTS,
    SHINS,
    SHOULDER_WIDTH,
    SHOULDERS,
    THIGHS,
    TRUNK,
    UPPER_ARMS,
)

# Each limb comes after the one that carries it.
LIMB_PARTS = [PARTS[index] for index in (*UPPER_ARMS, *FOREARMS, *THIGHS, *SHINS)]
ARM_BONES, LEG_BONES, LIMB_BONES = slice(0, 4), slice(4, 8), slice(0, 8)
TRUNK_BONE, HEAD_BONE, SHOULDER_BONE = 8, 9, 10
ADULT_LENGTHS = np.array(  # metres
    [*(part.length for part in (*LIMB_PARTS, PARTS[TRUNK], PARTS[HEAD])), SHOULDER_WIDTH]
)
# Bones that grow together, and the least and the most that they have of an adult's length. Arms
# often point at the camera all through a clip, but only a child has short thighs and short shins.
BUILDS = (
    (ARM_BONES, 0.8, 1.25),
    (LEG_BONES, 0.5, 1.3),
    (slice(TRUNK_BONE, TRUNK_BONE + 1), 0.8, 1.3),
    (slice(HEAD_BONE, HEAD_BONE + 1), 0.7, 1.6),
    (slice(SHOULDER_BONE, SHOULDER_BONE + 1), 0.8, 1.4),
)
FULL_LENGTH = 0.75  # the quantile that counts as not foreshortened; above it lie wrong joints
SIZE_SECONDS = 0.5  # over which a size is steady


class Skeleton(NamedTuple):
    """The true lengths (B,) of a person's bones in metres, and the pixels (T,) of a metre."""

    lengths: Array
    sizes: Array


def select_joints(xy: Array, names: Sequence[str]) -> Array:
    """Return the joints (..., 15, 2) among a person's keypoints (..., K, 2), by their names."""
    joints = np.full((*xy.shape[:-2], len(JOINTS), 2), np.nan)
    for joint, name in enumerate(JOINTS):
        if name in names:
            joints[..., joint, :] = xy[..., list(names).index(name), :]
    if "neck" not in names:
        joints[..., NECK, :] = joints[..., SHOULDERS, :].mean(axis=-2)
    return joints


def find_bones(xy: Array) -> Array:
    """Return the bones (T, B, 2), each from its inner to its outer end.

    They are those of `LIMB_PARTS`, the trunk from the hips, the head, and the line from the right
    shoulder to the left one.
    """
    limbs = [xy[:, part.end] - xy[:, part.start] for part in LIMB_PARTS]
    trunk, head = xy[:, NECK] - xy[:, HIPS].mean(axis=1), xy[:, HEAD_TOP] - xy[:, NECK]
    return np.stack((*limbs, trunk, head, xy[:, SHOULDERS[1]] - xy[:, SHOULDERS[0]]), axis=1)


def measure_sizes(xy: Array, lengths: Array = ADULT_LENGTHS) -> Array:
    """Return the pixels (T,) of a metre, in each frame by itself; NaN if it has no bone."""
    return _find_full(np.linalg.norm(find_bones(xy), axis=-1) / lengths, axis=1)


def fit_skeleton(xy: Array, fps: float) -> Skeleton:
    """Return the skeleton of a person; at least one frame must have a bone."""
    shares = np.linalg.norm(find_bones(xy), axis=-1) / ADULT_LENGTHS
    shares /= measure_sizes(xy)[:, None].clip(np.finfo(float).eps)
    lengths = ADULT_LENGTHS.copy()
    for bones, least, most in BUILDS:
        share = _find_full(_find_full(shares[:, bones], axis=1), axis=0)
        lengths[bones] *= np.nan_to_num(share, nan=1.0).clip(least, most)
    sizes = fill_gaps(measure_sizes(xy, lengths)).clip(1.0)
    return Skeleton(lengths, median_filter(sizes, round(SIZE_SECONDS * fps) | 1, mode="nearest"))


def fill_gaps(values: Array) -> Array:
    """Return values (T, ...) with their NaN interpolated over time; a series of NaN stays."""
    times, series = np.arange(len(values)), values.reshape(len(values), -1).T.copy()
    for each in series:
        if (is_known := np.isfinite(each)).any():
            each[:] = np.interp(times, times[is_known], each[is_known])
    return np.asarray(series.T.reshape(values.shape))


def _find_full(values: Array, axis: int) -> Array:
    """Return what `np.nanquantile` does, which loops over the rows in Python."""
    ranks = FULL_LENGTH * (np.isfinite(values).sum(axis=axis, keepdims=True) - 1).clip(0)
    ordered = np.sort(values, axis=axis)  # NaN comes last
    low, high = (
        np.take_along_axis(ordered, each.astype(int), axis) for each in (ranks, np.ceil(ranks))
    )
    return np.asarray((low + ranks % 1 * (high - low)).squeeze(axis))
