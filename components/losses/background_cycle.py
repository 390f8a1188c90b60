"""TPSM's background loss: forward and backward background motion must cancel."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.affine import product
from components.ops.backend.transfer import constant, upload
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/background_cycle")
class BackgroundCycle(nn.Module):
    """weight * mean |1 - A B| over the entries of 3x3 matrices.

    A maps the driving image's background to the source's, B the other way.

    Args:
        weight: loss weight.

    Source: tpsm sec 3
    """

    reads = ("background",)

    def __init__(self, *, weight: float = 10.0) -> None:
        super().__init__()
        self.weight = weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        affines = need(outputs, "background")
        to_source, to_driving = affines.unbind(dim=1)
        last_row = constant((0.0, 0.0, 1.0), affines).expand(len(affines), 1, 3)
        cycle = product(
            torch.cat((to_source, last_row), dim=1), torch.cat((to_driving, last_row), dim=1)
        )
        return self.weight * F.l1_loss(cycle, upload(torch.eye(3), cycle).expand_as(cycle))
