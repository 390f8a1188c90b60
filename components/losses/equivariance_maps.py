"""BKinD's equivariance: the heatmaps of a rotated image must match the rotated heatmaps."""

import math

from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.gaussians import draw_round
from components.ops.grid import Grid
from components.ops.warp import warp
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/equivariance_maps")
class EquivarianceMaps(nn.Module):
    """weight * mean over pixels of (W(G) - G')^2 / (2 pi variance).

    G and G' are Gaussians of height 1 drawn at the landmarks of the driving image and of its warped
    view, W is the warp of the image. G is detached: the view's landmarks follow the image's.
    Unlike ``losses/equivariance_points``, this loss has no gradient for widely separated landmarks.

    Args:
        size: side of the maps; half of the image's in the official code.
        variance: variance of the Gaussians.
        weight: loss weight.
        grid: coordinate convention of the maps; ``corners`` in the official code.

    Source: bkind sec 3
    Differs: one view per image and step; the official code compares with three, rotated by 90, 180
        and 270 degrees, and takes their mean
    """

    reads = ("landmarks", "warped_landmarks", "batch.warp")

    def __init__(
        self,
        *,
        size: int,
        variance: float = 0.001,
        weight: float = 1.0,
        grid: Grid = "half_pixel",
    ) -> None:
        super().__init__()
        self.size = size
        self.variance = variance
        self.grid = grid
        self.weight = weight / (2 * math.pi * variance)

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        view = need(outputs, "warped_landmarks")
        spline = need(batch, "warp")
        size = (self.size, self.size)
        xy = need(outputs, "landmarks").xy.detach()
        target = warp(draw_round(xy, self.variance, size, self.grid), spline.grid(*size))
        return self.weight * F.mse_loss(draw_round(view.xy, self.variance, size, self.grid), target)
