"""DRNET's scene discriminator: do two poses come from one clip?"""

from typing import Any

import torch
from torch import Tensor, nn

from registry.contract import Judgement
from registry.ports import Port, Ports
from registry.roles import CRITICS
from registry.testing.example_inputs import Example


@CRITICS.register_module("critics/pair")
class Pair(nn.Module):
    """An MLP on two concatenated vectors, with two hidden layers.

    Args:
        in_channels: dimension of each vector.
        width: channels of the hidden layers; 100 in the paper.

    Shapes:
        two (B, in_channels, 1, 1) -> Judgement with one score (B, 1)
    Source: drnet sec 3
    Differs: a linear score for least squares; the paper's is a probability
    """

    reads: Ports = (
        Port("sample", channels="in_channels", layout="vector"),
        Port("condition"),
    )
    conditional = True

    def __init__(self, *, in_channels: int, width: int = 100) -> None:
        super().__init__()
        self.in_channels = in_channels
        self.net = nn.Sequential(
            *(nn.Linear(2 * in_channels, width), nn.ReLU()),
            *(nn.Linear(width, width), nn.ReLU()),
            nn.Linear(width, 1),
        )

    def forward(self, image: Tensor, condition: Tensor | None = None) -> Judgement:
        if condition is None:
            raise ValueError("critics/pair compares two vectors: give it a condition.")
        return Judgement(scores=(self.net(torch.cat((image, condition), dim=1).flatten(1)),))

    def example(self, make: Example) -> tuple[Any, ...]:
        size = self.in_channels
        return make.uniform(size, 1, 1, low=-1), make.uniform(size, 1, 1, low=-1)
