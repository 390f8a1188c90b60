"""Attract landmarks to motion: the reward for strong optical flow in Zhang et al.'s code."""

from torch import Tensor, nn

from components.ops.flow import sample
from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/flow_strength")
class FlowStrength(nn.Module):
    """-weight * mean over landmarks of |F(p)|.

    |F(p)| is the mean length of the flow in a Gaussian window around landmark p of the driving
    image. Unlike in ``losses/flow_points``, gradients reach p through the window and move it
    towards stronger flow. A pair without motion contributes nothing.

    Args:
        weight: loss weight; flow lengths are in normalized coordinates.
        variance: variance of the window. Only flow inside the window attracts a landmark.

    Shapes:
        landmarks.xy (B, K, 2), batch.flow (B, 2, h, w) -> scalar, at most 0
    Source: zhang sec 4
    Differs: the official code has this term as an option; its constants were not available
    """

    reads = ("landmarks", "batch.flow")

    def __init__(self, *, weight: float = 1.0, variance: float = 0.04) -> None:
        super().__init__()
        self.weight = weight
        self.variance = variance

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        points = need(outputs, "landmarks").xy
        flow = at_least_float32(need(batch, "flow"))
        lengths = flow.norm(dim=1, keepdim=True)
        return -self.weight * sample(lengths, points, self.variance).mean()
