"""Keep landmarks on the moving foreground."""

import math

from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32
from components.ops.image.foreground_mask import dilate
from components.training.foreground import find_foreground
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/on_moving")
class OnMoving(nn.Module):
    """weight * mean over landmarks of -log of their probability mass on the foreground.

    The logarithm pulls hardest at landmarks far from the foreground, which no other loss reaches.

    Args:
        weight: loss weight.
        radius: dilation of the foreground, as a fraction of the image width.

    Shapes:
        outputs.landmarks.prob (B, K, h, w), batch.target, batch.scene (B, 3, H, W) -> scalar
    Source: none; ``losses/flow_strength`` has the same aim, with optical flow
    """

    reads = ("landmarks.prob", "batch.target", "batch.scene")

    def __init__(self, *, weight: float = 0.05, radius: float = 0.1) -> None:
        super().__init__()
        self.weight = weight
        self.radius = radius

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        prob = at_least_float32(need(need(outputs, "landmarks"), "prob"))
        foreground = find_foreground(batch)
        foreground = F.interpolate(foreground, prob.shape[-2:], mode="area")
        mean_side = math.sqrt(prob.shape[-2] * prob.shape[-1])
        radius_px = round(self.radius * mean_side)
        dilated = dilate(foreground, radius_px)
        mass = (prob * dilated).sum(dim=(-2, -1))
        has_foreground = dilated.amax(dim=(-2, -1)) > 0.5
        return -self.weight * (mass.clamp_min(1e-6).log() * has_foreground).mean()
