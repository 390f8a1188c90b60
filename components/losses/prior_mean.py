"""On average, each landmark must lie where its keypoint does in the poses of the prior."""

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/prior_mean")
class PriorMean(nn.Module):
    """weight * mean over landmarks of |its mean place - that of its keypoint in the prior|^2.

    A reconstruction draws the points of an outline towards whatever they could explain, and a
    critic resists that only weakly. The square is estimated from the products of different items,
    so that it does not also count how much they vary. It may therefore fall below 0.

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
