"""Per-pixel softmax weights of several motions, with dropout of whole motions in training."""

import torch
from torch import Tensor

from components.ops.grid import at_least_float32
from registry.training.step_counter import StepCounter


class MotionDropout(StepCounter):
    """A softmax over motions; in training each motion but the first is dropped for some images.

    The remaining motions share the pixels, so no motion can rely on a neighbour to move its part.
    The first, the background's, is never dropped. The step count is saved so that runs resume
    exactly.

    Args:
        first, last: dropout probability in the first step and from ``rise`` on.
        rise: steps over which it changes linearly.
        until: steps after which dropout is turned off; None: never.

    Shapes:
        logits (B, M, h, w) -> weights (B, M, h, w), which sum to 1 (almost, if some are dropped)
    Source: tpsm sec 3
    Differs: as in the official code, the remaining motions are not scaled by 1 / (1 - p); the
        probability rises with every step, in the official code with every epoch
    """

    def __init__(
        self, *, first: float, last: float, rise: int = 0, until: int | None = None
    ) -> None:
        super().__init__()
        self.first, self.last, self.rise, self.until = first, last, rise, until

    def probability(self) -> Tensor:
        """Return the dropout probability of the next step, a scalar."""
        progress = (self.done / self.rise).clamp(max=1) if self.rise else torch.ones_like(self.done)
        rate = self.first + (self.last - self.first) * progress
        return rate if self.until is None else rate * (self.done < self.until)

    def forward(self, logits: Tensor) -> Tensor:
        logits = at_least_float32(logits)
        if not self.training:
            return logits.softmax(dim=1)
        uniform = torch.rand(logits.shape[:2], device=logits.device)
        probability = self.probability()
        keep = uniform < 1 - probability
        self.done += 1
        keep[:, 0] = True
        weights = (logits - logits.amax(dim=1, keepdim=True)).exp() * keep[..., None, None]
        return weights / (weights.sum(dim=1, keepdim=True) + 1e-6 * (probability > 0))
