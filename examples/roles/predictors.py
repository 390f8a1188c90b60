"""A predictor by which landmarks keep moving, and slow down."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from registry import PREDICTORS


@PREDICTORS.register_module("predictors/example/momentum")
class Momentum(nn.Module):
    """Carry on each landmark's velocity, times a learned factor in every step.

    A state begins with x and y. The rest describes the landmark's shape, and is kept as it is.

    Shapes:
        states (B, T, K, S), steps -> (B, T - 1 + steps, K, S), for the times 2 ... T + steps
    """

    def __init__(self) -> None:
        super().__init__()
        self.momentum_logit = nn.Parameter(torch.zeros(()))

    def forward(self, states: Tensor, steps: int) -> Tensor:
        momentum = self.momentum_logit.sigmoid()
        xy = states[..., :2]
        velocities = F.pad(xy.diff(dim=1, prepend=xy[:, :1]), (0, states.shape[-1] - 2))
        # Each given state predicts the next one. The later ones follow from predictions.
        predictions = [states + momentum * velocities]
        for step in range(2, steps + 1):
            predictions.append(predictions[-1][:, -1:] + momentum**step * velocities[:, -1:])
        return torch.cat(predictions, dim=1)
