"""A curriculum: a loss that is enabled after a number of steps."""

from torch import Tensor, nn

from components.layers.warmup import Warmup
from registry.contract import Batch, Outputs
from registry.protocols import Loss
from registry.roles import LOSSES


@LOSSES.register_module("losses/delayed")
class Delayed(nn.Module):
    """0 before training step ``start``, then the loss itself.

    Args:
        loss: the wrapped loss.
        start: first training step at which ``loss`` is applied; steps count from 1.
        weight: loss weight.

    Source: bkind sec 3
    """

    schedule_arguments = ("start",)

    def __init__(self, *, loss: Loss, start: int, weight: float = 1.0) -> None:
        super().__init__()
        self.weight = weight
        self.loss = loss
        self.reads = loss.reads
        self.warmup = Warmup(start)

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        return self.weight * self.warmup().floor() * self.loss(outputs, batch)
