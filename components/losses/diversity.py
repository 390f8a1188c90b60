"""Thewlis et al.'s diversity: maps of different landmarks must not overlap."""

from __future__ import annotations

from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/diversity")
class Diversity(nn.Module):
    """weight * mean over images of K - sum_u max_k p_k(u), with p_k sum-pooled over patches.

    Args:
        weight: loss weight.
        patch: side of the patches in pixels of the maps; they do not overlap. Landmarks are pushed
            out of each other's patch.

    Shapes:
        landmarks.prob (B, K, h, w) -> scalar
    Range:
        0 if each patch has one landmark, weight * (K - 1) if all are alike
    Source: thewlis sec 3
    """

    reads = ("landmarks.prob",)

    def __init__(self, *, weight: float = 1.0, patch: int = 4) -> None:
        super().__init__()
        self.weight, self.patch = weight, patch

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        landmarks = need(outputs, "landmarks", "a pipeline with landmarks")
        prob = at_least_float32(need(landmarks, "prob", "a bottleneck that reads maps"))
        # zero-pad incomplete patches at the right and bottom border
        pad_right, pad_bottom = (-side % self.patch for side in (prob.shape[-1], prob.shape[-2]))
        mass = F.avg_pool2d(F.pad(prob, (0, pad_right, 0, pad_bottom)), self.patch) * self.patch**2
        max_mass = mass.amax(dim=1).sum(dim=(-2, -1))
        return self.weight * (prob.shape[1] - max_mass).mean()
