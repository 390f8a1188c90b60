"""Left-right flips of landmarks: the swapped order, and flip correction against a reference."""

from collections.abc import Sequence

import torch
from torch import Tensor

from components.ops.backend.transfer import indices
from components.ops.flip_order import flip_order

__all__ = ["flip_order", "nearer_flip"]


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
