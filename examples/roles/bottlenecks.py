"""A bottleneck that learns how sharp its heatmaps are."""

import torch
from torch import Tensor, nn

from components.ops.soft_argmax import soft_argmax
from registry import BOTTLENECKS
from registry.contract import Landmarks


@BOTTLENECKS.register_module("bottlenecks/example/sharp")
class Sharp(nn.Module):
    """Soft-argmax with a learned temperature.

    Shapes:
        logits (B, K, h, w) -> Landmarks with xy (B, K, 2) in [-1, 1]
    """

    def __init__(self) -> None:
        super().__init__()
        self.log_scale = nn.Parameter(torch.zeros(()))

    def forward(self, maps: Tensor) -> Landmarks:
        return Landmarks(xy=soft_argmax(maps * self.log_scale.exp()))
