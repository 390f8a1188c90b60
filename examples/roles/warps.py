"""A sampler of warps, for the transforms that deform images."""

import torch
from torch import Tensor

from components.ops.per_item_random import ItemRandom
from components.ops.tps import affine_spline
from registry import WARPS
from registry.protocols import Spline


@WARPS.register_module("warps/example/affine")
class Affine:
    """Add uniform noise to each entry of the identity's affine matrix.

    Args:
        strength: the largest change of an entry; from 0.5 on, an image can collapse.

    Shapes:
        seeds (B,) -> Spline of B warps, which maps points (B, P, 2) of the warped image to the
        original
    """

    def __init__(self, *, strength: float = 0.15) -> None:
        self.strength = strength

    def __call__(self, seeds: Tensor, stream: int, device: torch.device) -> Spline:
        """Return one warp for each item, which depends on its own seed alone."""
        noise = ItemRandom(seeds, stream, device).uniform(-self.strength, self.strength, 2, 3)
        return affine_spline(torch.eye(2, 3, device=device) + noise)
