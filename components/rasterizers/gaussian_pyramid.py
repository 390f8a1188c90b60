"""BKinD's drawn pose: wide Gaussians in small maps, narrow ones in large maps."""

from collections.abc import Sequence

import torch
from torch import Tensor, nn

from components.ops.gaussians import draw_round
from components.ops.grid import Grid
from registry.contract import Landmarks
from registry.ports import Port, Ports
from registry.roles import RASTERIZERS


@RASTERIZERS.register_module("rasterizers/gaussian_pyramid")
class GaussianPyramid(nn.Module):
    """Draw every landmark at several scales, as round Gaussians.

    The finest scale has half the image's side, and each coarser scale halves it again. All scales
    are returned at the finest size by nearest-neighbour upsampling, so strided slicing recovers a
    coarser map.

    Args:
        image_size: height and width of the image, a multiple of 2 to the number of scales.
        variances: one per scale, coarsest first.
        grid: coordinate convention of the maps; ``corners`` in the official code.

    Shapes:
        Landmarks with xy (B, K, 2) -> (B, S K, H/2, W/2), scale by scale, S = len(variances)
    Range:
        (0, 1]; a Gaussian's height is inverse to its standard deviation, 1 for the narrowest
    Source: bkind sec 3
    """

    fills: Ports = (Port("drawn", stride=2, blank=0),)

    def __init__(
        self,
        *,
        image_size: int,
        variances: Sequence[float] = (0.1, 0.1, 0.01, 0.01, 0.001),
        grid: Grid = "half_pixel",
    ) -> None:
        super().__init__()
        steps = [2**i for i in reversed(range(len(variances)))]
        if image_size % (2 * steps[0]):
            raise ValueError(f"image_size must be a multiple of {2 * steps[0]}, not {image_size}.")
        self.size = image_size // 2
        self.grid = grid
        self.scales = list(zip(steps, variances))

    def forward(self, landmarks: Landmarks) -> Tensor:
        min_variance = min(variance for _, variance in self.scales)
        drawn = []
        for step, variance in self.scales:
            maps = draw_round(landmarks.xy, variance, (self.size // step,) * 2, self.grid)
            maps = (min_variance / variance) ** 0.5 * maps
            drawn.append(maps.repeat_interleave(step, dim=-2).repeat_interleave(step, dim=-1))
        return torch.cat(drawn, dim=1)
