"""KL term of a stochastic predictor."""

from typing import Any

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES
from registry.testing.example_inputs import Example


@LOSSES.register_module("losses/divergence")
class Divergence(nn.Module):
    """weight * mean over steps of the KL divergence of the latent posterior from the prior.

    Args:
        weight: loss weight; SVG's beta.

    Shapes:
        divergence (B, T) -> scalar
    Source: svg sec 3
    """

    reads = ("divergence",)

    def __init__(self, *, weight: float = 1e-4) -> None:
        super().__init__()
        self.weight = weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        return self.weight * at_least_float32(need(outputs, "divergence")).mean()

    def example(self, make: Example) -> tuple[Any, ...]:
        return Outputs(divergence=make.uniform(4)), make.batch()
