"""Supervise the predicted mask with the foreground estimated from pretrained features."""

from typing import Literal

from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32
from components.ops.image.rescale import enlarge
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/foreground_mask")
class ForegroundMask(nn.Module):
    """weight * cross-entropy of the mask and the encoder's foreground, enlarged to its size.

    Unlike ``losses/layers``, this loss needs no static background, and covers parts that never
    move.

    Args:
        weight: loss weight.
        target: ``foreground`` uses the encoder's foreground; ``finder_mask`` uses the masks of a
            prepared set, and ignores frames without a mask.

    Shapes:
        outputs.layers.mask (B, 1, H, W), outputs.foreground (B, 1, h, w) -> scalar
    Source: none
    """

    reads = ("layers.mask", "foreground")

    def __init__(
        self, *, weight: float = 1.0, target: Literal["foreground", "finder_mask"] = "foreground"
    ) -> None:
        super().__init__()
        self.weight = weight
        self.target = target
        if target == "finder_mask":
            self.reads = ("layers.mask", "batch.finder_mask")

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        mask = at_least_float32(need(need(outputs, "layers"), "mask")).clamp(1e-6, 1 - 1e-6)
        if self.target == "finder_mask":
            truth = need(batch, "finder_mask").to(mask)  # negative in an item that has none
            errors = F.binary_cross_entropy(mask, truth.clamp(0, 1), reduction="none")
            return self.weight * (errors * (truth >= 0)).mean()
        foreground = enlarge(need(outputs, "foreground").detach(), mask.shape[-2:])
        return self.weight * F.binary_cross_entropy(mask, foreground.clamp(0, 1).to(mask))
