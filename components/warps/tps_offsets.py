"""Thin-plate sampler of Zhang et al.: a grid of points moved a little, then a similarity."""

import math
from dataclasses import dataclass

import torch
from torch import Tensor

from components.ops.backend.transfer import upload
from components.ops.per_item_random import ItemRandom
from components.ops.tps import Spline, affine_matrix, control_grid, fit
from registry.roles import WARPS


@WARPS.register_module("warps/tps_offsets")
@dataclass(kw_only=True, eq=False)
class TpsOffsets:
    """7 x 7 control points with Gaussian offsets; rotation, scale and translation of the whole.

    Args:
        offset_sd: standard deviation of the control points' offsets.
        rotation_sd: standard deviation of the angle, in degrees.
        scale_sd: standard deviation of the logarithm of the scale.
        translation: maximum shift per axis, in normalized coordinates.

    Shapes:
        seeds (B,) -> Spline of B
    Source: zhang sec 3
    Differs: the bending is added to the similarity; the official code applies one after the other
    """

    offset_sd: float = 0.1
    rotation_sd: float = 10.0
    scale_sd: float = math.log(1.25)
    translation: float = 0.3

    def __call__(self, seeds: Tensor, stream: int, device: torch.device) -> Spline:
        random = ItemRandom(seeds, stream, device)
        angle = random.normal() * math.radians(self.rotation_sd)
        scale = (random.normal(1) * self.scale_sd).exp().expand(-1, 2)
        shift = random.uniform(-self.translation, self.translation, 2)
        return spline_from_offsets(
            random.normal(49, 2) * self.offset_sd, affine_matrix(angle, scale, shift)
        )


def spline_from_offsets(offsets: Tensor, matrix: Tensor) -> Spline:
    """Return the splines that add to an affine map the offsets of a 7 x 7 grid.

    As in the official code, which solves for r^2 log r^2 and applies r^2 log r, the radial part is
    half of what would move the points by their whole offsets.

    Shapes:
        offsets (B, 49, 2), matrix (B, 2, 3) -> Spline of B
    Source: zhang sec 3
    """
    control = upload(control_grid(7, extent=6 / 7), offsets)
    spline = fit(control, offsets)
    return Spline(spline.control, spline.weight / 2, spline.affine + matrix)
