"""Sampler of similarity transforms: rotation, scale and translation."""

import math

import torch
from torch import Tensor

from components.ops.per_item_random import ItemRandom
from components.ops.tps import Spline, affine_matrix, affine_spline
from registry.roles import WARPS


@WARPS.register_module("warps/similarity")
class Similarity:
    """Rotate, scale and shift, each by a value drawn uniformly from its range.

    Args:
        rotation: largest rotation in degrees, to either side; 180: any direction.
        scale: largest change of the scale, which is drawn from [1 - x, 1 + x].
        shift: largest shift along each axis, in normalized coordinates.

    Shapes:
        seeds (B,) -> Spline of B
    Source: none
    """

    def __init__(self, *, rotation: float = 10.0, scale: float = 0.1, shift: float = 0.1) -> None:
        self.rotation, self.scale, self.shift = math.radians(rotation), scale, shift

    def __call__(self, seeds: Tensor, stream: int, device: torch.device) -> Spline:
        random = ItemRandom(seeds, stream, device)
        angle = random.uniform(-self.rotation, self.rotation)
        scale = 1 + random.uniform(-self.scale, self.scale, 1).expand(-1, 2)
        affine = affine_matrix(angle, scale, random.uniform(-self.shift, self.shift, 2))
        return affine_spline(affine)
