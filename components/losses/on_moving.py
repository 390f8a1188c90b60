"""Keep landmarks on what moves."""

from __future__ import annotations

from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32
from components.ops.image.foreground_mask import dilate, foreground_mask
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/on_moving")
class OnMoving(nn.Module):
    """weight * mean over landmarks of -log of the share of their map that lies on what moves.

    The logarithm pulls hardest at landmarks that are far away from it, which no other loss reaches.

    Args:
        weight: factor.
        radius: by which what moves is widened, in widths of the image.

    Shapes:
        outputs.landmarks.prob (B, K, h, w), batch.target, batch.scene (B, 3, H, W) -> scalar
    Source: none; ``losses/flow_strength`` has the same aim, with optical flow
    """

    reads = ("landmarks.prob", "batch.target", "batch.scene")

    def __init__(self, *, weight: float = 0.05, radius: float = 0.1) -> None:
        super().__init__()
        self.weight, self.radius = weight, radius

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        prob = at_least_float32(need(need(outputs, "landmarks"), "prob"))
        there = foreground_mask(need(batch, "target"), need(batch, "scene"))
        there = F.interpolate(there, prob.shape[-2:], mode="area")
        reach = round(self.radius * prob.shape[-1])
        near = dilate(there, reach)
        share = (prob * near).sum(dim=(-2, -1))
        seen = near.amax(dim=(-2, -1)) > 0.5  # something moves in this image
        return -self.weight * (share.clamp_min(1e-6).log() * seen).mean()
