"""Compare recorded poses with their skeleton, to notice joints that were taken for others.

Legend: N poses, J joints of the skeleton, of which those that a file lacks are NaN.
"""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from components.data.figure_rendering.posing import retarget
from components.data.figure_rendering.skeleton import LEFT, RIGHT, Skeleton
from registry.type_aliases import Array

MAX_LENGTH_RATIO = 1.5  # of a bone to that of the skeleton, at the same overall size
MAX_SIDE_RATIO = 1.25  # of a bone to that of the other side
MIN_WIDTH_RATIO = 0.45  # of shoulders or hips to those of the skeleton; collars are nearer
MAX_STRETCH = 0.3  # the range of a bone's length over a clip, in its median length
NUM_CHECKED_POSES = 24
# Sides seem exchanged if the other way round, the joints exceed their limits by at most this share
# of the angle, and by so many degrees less in sum.
MAX_EXCESS_SHARE, MIN_EXCESS_GAIN = 0.5, 20


def find_doubts(skeleton: Skeleton, positions: Array) -> list[str]:
    """Return a phrase for each way in which poses (N, J, 3) with y up do not fit the skeleton."""
    return list(_check_bones(skeleton, positions)) or list(_check_sides(skeleton, positions))


def _check_bones(skeleton: Skeleton, positions: Array) -> Iterator[str]:
    """Check the bones between two keypoints; rigs disagree about the other joints."""
    names, parents, rest = skeleton.names, skeleton.parents, skeleton.rest
    scales = {
        joint: np.linalg.norm(positions[:, joint] - positions[:, parents[joint]], axis=-1) / length
        for joint in sorted(skeleton.keypoints)
        if parents[joint] in skeleton.keypoints
        and (length := np.linalg.norm(rest[joint] - rest[parents[joint]]))
    }
    medians = {joint: float(np.median(scale)) for joint, scale in scales.items()}
    usual = np.median(list(medians.values()) or 0)
    others = {joint: other for pair in _pair_sides(skeleton) for joint, other in (pair, pair[::-1])}
    for joint, median in medians.items():
        bone = f"the bone from {names[parents[joint]]} to {names[joint]}"
        if not usual / MAX_LENGTH_RATIO <= median <= usual * MAX_LENGTH_RATIO:
            yield f"{bone} is too {'long' if median > usual else 'short'}"
        elif np.ptp(np.quantile(scales[joint], (0.1, 0.9))) > MAX_STRETCH * median:
            yield f"{bone} changes its length"
        elif median > MAX_SIDE_RATIO * medians.get(others.get(joint, joint), median):
            yield f"{bone} is much longer than on the other side"
    for left, right in _pair_sides(skeleton):
        if not {left, right} <= set(skeleton.keypoints):
            continue
        widths = np.linalg.norm(positions[:, left] - positions[:, right], axis=-1)
        least = MIN_WIDTH_RATIO * usual * np.linalg.norm(rest[left] - rest[right])
        if not widths.any():
            yield f"{names[right]} is always where {names[left]} is"
        elif left not in scales and widths.max() < least:  # where a limb begins
            yield f"{names[left]} is too near to {names[right]}"


def _check_sides(skeleton: Skeleton, positions: Array) -> Iterator[str]:
    """Check whether the joints keep much better to their limits with left and right exchanged."""
    pairs = [pair for pair in _pair_sides(skeleton) if np.isfinite(positions[0, pair]).all()]
    if not pairs:
        return
    limbs = [[pair for pair in pairs if pair[0] in chain] for chain in skeleton.extremities]
    groups = [[], pairs, *filter(None, limbs)]
    sample = positions[:: -(-len(positions) // NUM_CHECKED_POSES)]
    versions = np.repeat(sample[None], len(groups), axis=0)
    for version, group in zip(versions, groups):
        for left, right in group:
            version[:, [left, right]] = sample[:, [right, left]]
    poses = retarget(skeleton, np.concatenate(versions)).reshape(versions.shape)
    beyond = np.abs(poses - poses.clip(*np.moveaxis(skeleton.limits, -1, 0)))
    excess = np.degrees(np.nansum(beyond[:, :, 1:], axis=(2, 3)).mean(axis=1))
    best = int(excess.argmin())
    if excess[best] < min(MAX_EXCESS_SHARE * excess[0], excess[0] - MIN_EXCESS_GAIN):
        joints = ", ".join(skeleton.names[left].removeprefix(LEFT) for left, _ in groups[best])
        cause = "as in left-handed axes" if groups[best] == pairs else f"at the {joints}"
        yield f"left and right seem to be exchanged, {cause}"


def _pair_sides(skeleton: Skeleton) -> list[tuple[int, int]]:
    names = skeleton.names
    rights = {j: RIGHT + n.removeprefix(LEFT) for j, n in enumerate(names) if n.startswith(LEFT)}
    return [(left, names.index(right)) for left, right in rights.items() if right in names]
