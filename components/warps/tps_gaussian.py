"""Thin-plate sampler of IMM and KeypointGAN: Gaussian affine part and Gaussian coefficients."""

import math
from dataclasses import dataclass

import torch
from torch import Tensor

from components.ops.backend.transfer import upload
from components.ops.per_item_random import ItemRandom
from components.ops.tps import Spline, affine_matrix, control_grid
from registry.roles import WARPS


@WARPS.register_module("warps/tps_gaussian")
@dataclass(kw_only=True, eq=False)
class TpsGaussian:
    """10 x 10 control points: coefficients N(0, warp_sd[0]), a random half also N(0, warp_sd[1]).

    Args:
        rotation_sd: standard deviation of the angle, in degrees.
        scale_sd: standard deviation of the scale around 1.
        translation_sd: standard deviation of the shift, in the spline's coordinates.
        warp_sd: standard deviations of all coefficients, and of the random half.
        canvas: 2 samples from the image padded by half its size on each side (KeypointGAN).

    Shapes:
        seeds (B,) -> Spline of B
    Source: keypointgan sec 3.2; imm sec 3
    Differs: every sample is new; the official code reuses 1000 cached grids. It also puts the
        outermost pixel centres at -1 and 1; here they are half a pixel inside. With its settings
        (48 pixels, padded) the two differ by at most 0.06 pixels along an axis, in the corners, and
        by 0.36 if it samples with torch's later default, align_corners=False
    """

    rotation_sd: float = 5.0
    scale_sd: float = 0.05
    translation_sd: float = 0.05
    warp_sd: tuple[float, float] = (0.0005, 0.005)
    canvas: float = 2.0

    def __call__(self, seeds: Tensor, stream: int, device: torch.device) -> Spline:
        random = ItemRandom(seeds, stream, device)
        angle = random.normal() * math.radians(self.rotation_sd)
        scale = 1 + random.normal(1).expand(-1, 2) * self.scale_sd
        shift = random.normal(2) * self.translation_sd
        half_mask = (random.uniform(0, 1, 100, 1) < 0.5).float()
        weight = (
            random.normal(100, 2) * self.warp_sd[0]
            + half_mask * random.normal(100, 2) * self.warp_sd[1]
        )
        control = upload(control_grid(10), device).expand_as(weight)
        return Spline(control, weight, affine_matrix(angle, scale, shift), canvas=self.canvas)
