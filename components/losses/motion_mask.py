"""Teach dense motion what belongs to the background."""

from __future__ import annotations

from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.image.foreground_mask import foreground_mask
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/motion_mask")
class MotionMask(nn.Module):
    """weight * cross-entropy of the landmarks' share of each pixel's motion and of what has moved.

    Pixels that differ from the clip's empty scene have moved. Without this loss a short training
    often ends where nothing moves at all, since a wrong motion costs more than none.

    Args:
        weight: factor.

    Shapes:
        outputs.motion.weights (B, K + 1, h, w), batch.driving, batch.scene (B, 3, H, W) -> scalar
    Source: none
    """

    reads = ("motion.weights", "batch.driving", "batch.scene")

    def __init__(self, *, weight: float = 1.0) -> None:
        super().__init__()
        self.weight = weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        weights = need(need(outputs, "motion"), "weights", "motions/dense_motion")
        there = foreground_mask(need(batch, "driving"), need(batch, "scene")).detach()
        there = F.interpolate(there, weights.shape[-2:], mode="area")
        share = 1 - weights[:, :1].clamp(1e-6, 1 - 1e-6)
        return self.weight * F.binary_cross_entropy(share, there)
