"""Align the centroid of the landmarks with that of the prior's poses, on average."""

from torch import Tensor, nn

from components.layers.warmup import Warmup
from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/prior_centre")
class PriorCentre(nn.Module):
    """weight * |mean of the batch's landmarks - mean of its unpaired poses' keypoints|^2.

    Neither a convolutional decoder nor a shape critic penalises an offset that all skeletons share.
    This loss penalises that offset, but leaves the position of each single subject free.

    Args:
        weight: loss weight.
        warmup: training steps over which the loss weight rises to ``weight``.

    Shapes:
        landmarks.xy, batch.poses (B, K, 2) -> scalar
    Source: none
    """

    reads = ("landmarks", "batch.poses")
    schedule_arguments = ("warmup",)

    def __init__(self, *, weight: float = 1.0, warmup: int = 0) -> None:
        super().__init__()
        self.weight = weight
        self.warmup = Warmup(warmup)

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        centre = at_least_float32(need(outputs, "landmarks").xy).mean(dim=(0, 1))
        prior_centre = need(batch, "poses").mean(dim=(0, 1))
        return self.weight * self.warmup() * (centre - prior_centre).square().sum()
