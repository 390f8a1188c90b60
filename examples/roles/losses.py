"""A loss that keeps landmarks apart."""

import torch
from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry import LOSSES
from registry.contract import Batch, Outputs, need


@LOSSES.register_module("losses/example/apart")
class Apart(nn.Module):
    """Penalise each pair of landmarks by a Gaussian of their distance.

    Args:
        weight: of the loss, which applies it itself.
        radius: of the Gaussian, in normalized coordinates, in which an image is 2 wide.

    Shapes:
        Outputs with landmarks.xy (B, K, 2), Batch -> scalar
    """

    # Fields of Outputs, and of the Batch as in "batch.target". A config that lacks one is refused.
    reads = ("landmarks",)

    def __init__(self, *, weight: float = 1.0, radius: float = 0.1) -> None:
        super().__init__()
        self.weight = weight
        self.radius = radius

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        xy = at_least_float32(need(outputs, "landmarks").xy)
        squared_distances = (xy[:, :, None] - xy[:, None]).square().sum(dim=-1)  # (B, K, K)
        overlaps = torch.exp(-squared_distances / (2 * self.radius**2))
        return self.weight * overlaps.triu(diagonal=1).sum(dim=2).mean()
