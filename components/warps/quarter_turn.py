"""Sampler of rotations by 90, 180 or 270 degrees."""

import torch
from torch import Tensor

from components.ops.per_item_random import ItemRandom
from components.ops.tps import Spline, affine_matrix, affine_spline
from registry.roles import WARPS


@WARPS.register_module("warps/quarter_turn")
class QuarterTurn:
    """Rotate by 90, 180 or 270 degrees with equal probability; lossless for square images.

    Shapes:
        seeds (B,) -> Spline of B
    Source: bkind sec 3
    """

    def __call__(self, seeds: Tensor, stream: int, device: torch.device) -> Spline:
        quarters = ItemRandom(seeds, stream, device).uniform(1, 4).floor().clamp(max=3)
        return quarter_turn_spline(quarters)


def quarter_turn_spline(quarters: Tensor) -> Spline:
    """Return the warps that show images rotated counter-clockwise by a number of quarters.

    Shapes:
        (B,) -> Spline of B
    """
    unit_scale = quarters.new_ones(len(quarters), 2)
    # rounded: the cosine of a right angle is 0
    affine = affine_matrix(quarters * torch.pi / 2, unit_scale, 0 * unit_scale).round()
    return affine_spline(affine)
