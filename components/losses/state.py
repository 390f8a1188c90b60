"""Distance of predicted landmark states from the true ones."""

from typing import Literal

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/state")
class State(nn.Module):
    """Distance of predicted from true states, over all predicted steps.

    Args:
        distance: ``l2``, the mean of (predicted - true)^2 over all elements of a state, or ``l1``,
            the mean of |predicted - true| over the points plus that over the rest, if any.
        weight: loss weight.

    Source: factorized sec D; monkeynet sec 3.5
    Differs: the factorized paper does not name its loss
    """

    reads = ("states", "true_states")

    def __init__(self, *, distance: Literal["l2", "l1"] = "l2", weight: float = 1.0) -> None:
        super().__init__()
        self.weight = weight
        self.distance = distance

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        predicted = need(outputs, "states", "pipelines/forecast")
        target = need(outputs, "true_states", "pipelines/forecast")
        error = at_least_float32(predicted) - at_least_float32(target)
        if self.distance == "l2":
            return self.weight * error.square().mean()
        points, rest = error[..., :2].abs(), error[..., 2:].abs()
        return self.weight * (points.mean() + rest.mean() if rest.shape[-1] else points.mean())
