"""The mask should cover no more than the reconstruction needs."""

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/mask_area")
class MaskArea(nn.Module):
    """weight * the mean of the mask.

    Where both layers can draw a pixel about as well, a mask stays grey. This loss gives such pixels
    to the background. Add it late, with ``losses/delayed``, or the mask may vanish.

    Args:
        weight: loss weight.

    Shapes:
        outputs.layers.mask (B, 1, H, W) -> scalar
    Source: none
    """

    reads = ("layers.mask",)

    def __init__(self, *, weight: float = 0.05) -> None:
        super().__init__()
        self.weight = weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        return self.weight * at_least_float32(need(outputs, "layers.mask")).mean()
