"""TPSM's warp loss: the source's warped features must match those of the driving image."""

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/moved_features")
class MovedFeatures(nn.Module):
    """weight * sum over the decoder's levels of mean |features of driving - warped features|.

    Both feature maps are masked where the source is occluded. Gradients reach only the motion, so
    the loss cannot be lowered by blurring the features or by enlarging the occlusions.

    Args:
        weight: loss weight.

    Source: tpsm sec 3
    """

    reads = ("moved_features", "driving_features")

    def __init__(self, *, weight: float = 10.0) -> None:
        super().__init__()
        self.weight = weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        pairs = zip(need(outputs, "moved_features"), need(outputs, "driving_features"))
        errors = [(at_least_float32(a) - at_least_float32(b)).abs().mean() for a, b in pairs]
        return self.weight * sum(errors[1:], errors[0])
