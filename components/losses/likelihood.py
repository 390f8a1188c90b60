"""Zhang et al.'s reconstruction: the likelihood of the image under Gaussian noise."""

from collections.abc import Sequence

from torch import Tensor

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES
from registry.training.step_counter import StepCounter


@LOSSES.register_module("losses/likelihood")
class Likelihood(StepCounter):
    """weight * mean over images of the sum over pixels and colours of (render - target)^2 / 2.

    Each pixel is multiplied by ``batch.weight``, if any.

    Args:
        weight: loss weight; 0.1 in the official code.
        milestones: training steps at each of which the weight is multiplied by 10;
            (100 000, 200 000) in the official code, where the learning rate falls to a tenth.

    Shapes:
        render and batch.target (B, 3, H, W) -> scalar
    Source: zhang sec 3
    Differs: without the likelihood's constant, log(2 pi) / 2 per element
    """

    reads = ("render", "batch.target")
    schedule_arguments = ("milestones",)

    def __init__(self, *, weight: float = 0.1, milestones: Sequence[int] = ()) -> None:
        super().__init__()
        self.weight, self.milestones = weight, tuple(milestones)

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        render = at_least_float32(need(outputs, "render"))
        target = need(batch, "target")
        squares = (render - target).square()
        if batch.weight is not None:
            squares = squares * batch.weight
        error = squares.sum(dim=(1, 2, 3)).mean() / 2
        factor = 10.0 ** sum((self.done >= step).to(error) for step in self.milestones)
        if self.training:
            self.done += 1
        return self.weight * factor * error
