"""Reconstruction of pretrained features, mostly on the foreground."""

from __future__ import annotations

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/feature_reconstruction")
class FeatureReconstruction(nn.Module):
    """weight * mean over images of the weighted mean of (decoded features - features)^2.

    A patch counts with its probability of being foreground, and otherwise with ``background``. Each
    image counts the same, however small its object is.

    Args:
        weight: loss weight.
        background: weight of a background patch; above 0, landmarks also outline the object.

    Shapes:
        outputs.decoded_features, outputs.features (B, D, h, w), outputs.foreground (B, 1, h, w)
        -> scalar
    Source: none
    """

    reads = ("decoded_features", "features", "foreground")

    def __init__(self, *, weight: float = 1.0, background: float = 0.1) -> None:
        super().__init__()
        self.weight, self.background = weight, background

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        decoded, target, foreground = (at_least_float32(need(outputs, name)) for name in self.reads)
        error = (decoded - target).square().mean(dim=1, keepdim=True)
        weights = foreground + self.background * (1 - foreground)
        per_image = (weights * error).sum(dim=(2, 3)) / weights.sum(dim=(2, 3)).clamp_min(1e-6)
        return self.weight * per_image.mean()
