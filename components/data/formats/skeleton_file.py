"""Limbs between keypoints: in a file, as the annotation page writes it, or as poses suggest."""

import json
from collections.abc import Iterable, Sequence
from pathlib import Path

import numpy as np

from components.data.formats.text import read_text
from components.ops.flip_order import flip_order
from registry.type_aliases import Array

SKELETON_FILE = "skeleton.json"  # in the folder of a dataset

Skeleton = list[tuple[str, str]]  # by name, so that it outlasts a change of the keypoints
MAX_POSES = 2000
ACROSS_SIDES = 3.0  # factor on the cost of a limb from left to right, as between two knees
MIN_LENGTH = 1e-3  # relative to the pose; to scipy, a cost of 0 would mean no edge


def named_edges(names: Sequence[str], edges: Iterable[Sequence[int]]) -> Skeleton:
    """Return edges between indices as pairs of names."""
    return [(names[a], names[b]) for a, b in edges]


def read_skeleton(file: Path) -> Skeleton:
    """Read a JSON list of pairs of names.

    Raises:
        ValueError: the file holds something else.
    """
    try:
        return [(str(a), str(b)) for a, b in json.loads(read_text(file))]
    except (TypeError, ValueError) as error:
        is_syntax = isinstance(error, json.JSONDecodeError)
        reason = f" It is no valid JSON: {error}." if is_syntax else ""
        raise ValueError(
            f"'{file}' is not a list of pairs of names, such as "
            f'[["nose", "tail"]].{reason} Correct or delete it.'
        ) from error


def infer_limbs(poses: Array, flip_pairs: Sequence[Sequence[int]]) -> tuple[tuple[int, int], ...]:
    """Return a tree of short limbs whose lengths vary little, and the mirror image of each.

    Args:
        poses: (N, K, 2), complete and in any units.
        flip_pairs: the (left, right) keypoints.
    """
    from scipy.sparse.csgraph import minimum_spanning_tree  # slow to import

    count = poses.shape[1]
    poses = poses[:: len(poses) // MAX_POSES + 1]
    lengths = np.linalg.norm(poses[:, :, None] - poses[:, None], axis=-1)  # (N, K, K)
    lengths /= lengths.mean(axis=(1, 2), keepdims=True).clip(np.finfo(np.float32).tiny)
    cost = lengths.mean(axis=0).clip(MIN_LENGTH) * lengths.std(axis=0).clip(MIN_LENGTH)

    partner = flip_order(count, flip_pairs)
    cost = cost + cost[np.ix_(partner, partner)]
    sides = np.zeros(count)
    for left, right in flip_pairs:
        sides[[left, right]] = (-1, 1)
    cost[np.outer(sides, sides) < 0] *= ACROSS_SIDES

    tree = np.transpose(minimum_spanning_tree(np.triu(cost, 1)).nonzero()).tolist()
    mirrored = [(partner[a], partner[b]) for a, b in tree]
    return tuple(sorted({(min(limb), max(limb)) for limb in (*tree, *mirrored)}))
