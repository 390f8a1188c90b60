"""Left and right in the poses of a prior."""

import re
from collections.abc import Sequence
from itertools import chain

import numpy as np

from components.data.formats.mirror_symmetry import flip_pairs_from_names
from components.ops.flip_order import flip_order
from registry.findings import Finding
from registry.type_aliases import Array

# left_ear, earLeft, l_ear, LEar and earL, but neither the vertebra L5 nor a point named L
SIDE_MARK = re.compile(
    r"(?i:(?<![a-z])(left|right)|^[lr][_ .-][a-z]|[a-z][_ .-][lr]$)"
    r"|Left|Right|^[LRlr][A-Z][a-z]|[a-z][LR]$"
)


def find_lateral(names: Sequence[str], midpoints: Sequence[Sequence[int]]) -> set[int]:
    """Return the keypoints that belong to one side of the body.

    Args:
        names: of all keypoints, with the midpoints last.
        midpoints: the two ends of each.
    """
    pairs = [set(pair) for pair in flip_pairs_from_names(names, any_case=True)]
    lateral = {k for k, name in enumerate(names) if SIDE_MARK.search(name)}
    lateral.update(chain(*pairs))
    for k, ends in enumerate(map(set, midpoints), len(names) - len(midpoints)):
        if ends & lateral and ends not in pairs:
            lateral.add(k)
    return lateral


def describe_unpaired(names: Sequence[str], *, mirror: bool, facing_camera: bool) -> list[str]:
    """Return a warning for each option that these keypoints of one side do not allow."""
    effects = {
        "the poses are not mirrored": mirror,
        "facing_camera leaves them on the wrong side of poses seen from behind": facing_camera,
    }
    message = (
        "some keypoints have no partner on the other side, so {effect}: {names}. Keep both sides "
        "or neither with data.prior.select, or pair them with data.prior.flip_pairs."
    )
    return [
        Finding("unpaired_keypoints", message, effect=effect, names=", ".join(names))
        for effect, applies in effects.items()
        if applies
    ]


def mirror_poses(poses: Array, flip_pairs: Sequence[tuple[int, ...]]) -> Array:
    """Return the mirror images of poses (N, K, 2) in normalized coordinates."""
    return poses[:, flip_order(poses.shape[1], flip_pairs)] * np.array((-1, 1), np.float32)


def have_similar_mean(poses: Array, others: Array) -> bool:
    """Return whether the means of two sets (N, K, 2) are closer than the poses are to theirs."""
    squared_distance = np.square(poses.mean(axis=0) - others.mean(axis=0)).sum()
    return bool(squared_distance <= poses.var(axis=0).sum())


def face_camera(xy: Array, flip_pairs: tuple[tuple[int, ...], ...]) -> Array:
    """Exchange left and right in those poses (N, K, 2) whose left keypoints are on the left."""
    if not flip_pairs:
        raise ValueError("datasets/poses: facing_camera needs flip_pairs.")
    left, right = np.transpose(flip_pairs)
    offsets = xy[:, left, 0] - xy[:, right, 0]
    # The pairs that stay closest together, such as hips and shoulders, cross least often.
    weights = 1 / np.square(offsets).mean(axis=0).clip(1e-12)
    is_behind = (offsets * weights).sum(axis=1) < 0
    return np.where(is_behind[:, None, None], xy[:, flip_order(xy.shape[1], flip_pairs)], xy)
