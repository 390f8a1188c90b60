"""DRNET's similarity: two frames of a clip have the same content."""

from typing import Any

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry.contract import Appearance, Batch, Outputs, need
from registry.roles import LOSSES
from registry.testing.example_inputs import Example


@LOSSES.register_module("losses/same_appearance")
class SameAppearance(nn.Module):
    """weight * mean over clips of |c - c'|^2, for the appearance maps c, c' of both frames.

    The halves of a batch must show the same clips: see ``transforms/both_ways``.

    Args:
        weight: loss weight.

    Shapes:
        appearance.image (2 B, D, h, w) -> scalar
    Source: drnet sec 3
    """

    reads = ("appearance", "batch.both_ways")

    def __init__(self, *, weight: float = 1.0) -> None:
        super().__init__()
        self.weight = weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        appearance = need(outputs, "appearance")
        maps = at_least_float32(need(appearance, "image"))
        half = len(maps) // 2
        return self.weight * (maps[:half] - maps[half : 2 * half]).square().sum(dim=1).mean()

    def example(self, make: Example) -> tuple[Any, ...]:
        return Outputs(appearance=Appearance(image=make.maps(5))), make.batch()
