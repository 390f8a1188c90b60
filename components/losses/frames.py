"""Distance of predicted frames from the true ones."""

from typing import Literal

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/frames")
class Frames(nn.Module):
    """weight * mean squared (``l2``) or absolute (``l1``) error over pixels and frames.

    Args:
        weight: loss weight.
        distance: ``l2`` in SVG, ``l1`` in SAVP.

    Shapes:
        frames (B, n, 3, H, W), batch.frames (B, T, 3, H, W), whose last n are the targets -> scalar
    Source: svg sec 3; savp sec 3
    """

    reads = ("frames", "batch.frames")

    def __init__(self, *, weight: float = 1.0, distance: Literal["l1", "l2"] = "l2") -> None:
        super().__init__()
        self.weight = weight
        self.distance = distance

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        predicted = at_least_float32(need(outputs, "frames", "pipelines/next_frames"))
        target = need(batch, "frames")[:, -predicted.shape[1] :]
        error = predicted - target
        return self.weight * (error.square() if self.distance == "l2" else error.abs()).mean()
