"""Teach the drawn mask from the foreground that pretrained features show."""

from __future__ import annotations

from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32
from components.ops.image.rescale import enlarge
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/foreground_mask")
class ForegroundMask(nn.Module):
    """weight * cross-entropy of the mask and the encoder's foreground, enlarged to its size.

    Unlike ``losses/layers``, it needs no still background, and covers what never moves.

    Args:
        weight: loss weight.

    Shapes:
        outputs.layers.mask (B, 1, H, W), outputs.foreground (B, 1, h, w) -> scalar
    Source: none
    """

    reads = ("layers.mask", "foreground")

    def __init__(self, *, weight: float = 1.0) -> None:
        super().__init__()
        self.weight = weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        mask = at_least_float32(need(need(outputs, "layers"), "mask")).clamp(1e-6, 1 - 1e-6)
        foreground = enlarge(need(outputs, "foreground").detach(), mask.shape[-2:])
        return self.weight * F.binary_cross_entropy(mask, foreground.clamp(0, 1).to(mask))
