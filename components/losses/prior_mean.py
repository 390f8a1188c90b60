"""Align each landmark's mean position with that of its keypoint in the prior's poses."""

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/prior_mean")
class PriorMean(nn.Module):
    """weight * mean over landmarks of |batch mean position - mean position in the prior|^2.

    Reconstruction pulls contour points towards any image content that they can explain, and a
    critic resists this only weakly. The squared distance is estimated from products of different
    batch items, which removes the bias from their variance. The loss may therefore be negative.

    Args:
        weight: loss weight.

    Shapes:
        landmarks.xy, batch.poses (B, K, 2) -> scalar; 0 if B is 1
    Source: none
    """

    reads = ("landmarks", "batch.poses")

    def __init__(self, *, weight: float = 10.0) -> None:
        super().__init__()
        self.weight = weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        offsets = at_least_float32(need(outputs, "landmarks").xy) - need(batch, "poses").mean(dim=0)
        products = offsets.sum(dim=0).square() - offsets.square().sum(dim=0)
        num_pairs = max(len(offsets) * (len(offsets) - 1), 1)
        return self.weight * products.sum(dim=-1).mean() / num_pairs
