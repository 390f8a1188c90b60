"""Pixel reconstruction: mean difference from the target."""

from typing import Literal

from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/pixel")
class Pixel(nn.Module):
    """weight * mean |image - target|, or with ``l2`` weight * mean (image - target)^2.

    Args:
        output_key: the image to compare: the render, or the warped source before inpainting.
        weight: loss weight.
        distance: ``l2`` in DRNET.
        pooling: average-pooling factors over which the loss is summed. Coarse scales give a
            gradient to parts that are too far from their target position to overlap it.

    Source: monkeynet sec 3.4; drnet sec 3
    """

    def __init__(
        self,
        *,
        output_key: Literal["render", "deformed"] = "render",
        weight: float = 1.0,
        distance: Literal["l1", "l2"] = "l1",
        pooling: tuple[int, ...] = (1,),
    ) -> None:
        super().__init__()
        self.distance = distance
        self.pooling = pooling
        self.output_key = output_key
        self.weight = weight
        self.reads = (output_key, "batch.target")

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        image = need(outputs, self.output_key)
        target = need(batch, "target")
        error = at_least_float32(image) - target
        errors = (error if factor == 1 else F.avg_pool2d(error, factor) for factor in self.pooling)
        means = [(e.abs() if self.distance == "l1" else e.square()).mean() for e in errors]
        return self.weight * sum(means[1:], means[0])
