"""Supervise the background weight of dense motion by background subtraction."""

from torch import Tensor, nn
from torch.nn import functional as F

from components.training.foreground import find_foreground
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/motion_mask")
class MotionMask(nn.Module):
    """weight * cross-entropy of the landmarks' total motion weight with the foreground mask.

    The foreground is the finder's mask, or else the pixels that differ from the clip's background.
    Without this loss, a short run often converges to zero motion, since a wrong motion costs more
    than none.

    Args:
        weight: loss weight.

    Shapes:
        outputs.motion.weights (B, K + 1, h, w), batch.driving, batch.scene (B, 3, H, W) -> scalar
    Source: none
    """

    reads = ("motion.weights", "batch.driving", "batch.scene")

    def __init__(self, *, weight: float = 1.0) -> None:
        super().__init__()
        self.weight = weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        weights = need(need(outputs, "motion"), "weights")
        foreground = find_foreground(batch, "driving").detach()
        foreground = F.interpolate(foreground, weights.shape[-2:], mode="area")
        landmark_weight = 1 - weights[:, :1].clamp(1e-6, 1 - 1e-6)
        return self.weight * F.binary_cross_entropy(landmark_weight, foreground)
