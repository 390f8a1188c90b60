"""A linear warmup factor."""

import torch
from torch import Tensor

from registry.training.step_counter import StepCounter


class Warmup(StepCounter):
    """A factor that rises from 1 / steps in the first training step to 1 in step ``steps``.

    Args:
        steps: 0 for a factor of 1 from the start.

    Shapes:
        -> scalar in (0, 1]
    """

    def __init__(self, steps: int) -> None:
        super().__init__()
        self.steps = steps

    def forward(self) -> Tensor:
        if self.training:
            self.done += 1
        return (self.done / self.steps).clamp(max=1) if self.steps else torch.ones(())
