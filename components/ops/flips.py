"""Left-right flips of landmarks: the swapped order, and flip correction against a reference."""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor

from components.ops.backend.transfer import indices


def flip_order(count: int, pairs: Sequence[Sequence[int]]) -> list[int]:
    """Return the landmark order in which left and right are swapped.

    Raises:
        ValueError: a landmark is in two pairs, so swapping twice would not restore the order; or
            there is no such landmark.
    """
    order = list(range(count))
    paired: set[int] = set()
    for left, right in pairs:
        if max(left, right) >= count:
            raise ValueError(
                f"flip pair ({left}, {right}): there are only {count} points, from 0: it belongs "
                "to other data."
            )
        if {left, right} & paired or left == right:
            raise ValueError(f"flip pair ({left}, {right}): a landmark may be in only one pair.")
        paired |= {left, right}
        order[left], order[right] = right, left
    return order


def nearer_flip(xy: Tensor, reference: Tensor, pairs: Sequence[Sequence[int]]) -> Tensor:
    """Swap left and right of a pose if that brings it closer to a reference.

    The distance is the mean over the landmarks that have a partner.

    Shapes:
        (B, K, 2), (B, K, 2) -> (B, K, 2)
    Source: keypointgan sec 5
    """
    if not pairs:
        return xy
    order = indices(flip_order(xy.shape[1], pairs), xy)
    swapped = xy[:, order]
    paired = indices([k for pair in pairs for k in pair], xy)
    distance = (xy - reference)[:, paired].norm(dim=-1).mean(dim=-1)
    swapped_distance = (swapped - reference)[:, paired].norm(dim=-1).mean(dim=-1)
    return torch.where((swapped_distance < distance)[:, None, None], swapped, xy)
