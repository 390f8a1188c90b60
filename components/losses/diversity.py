"""Thewlis et al.'s diversity: maps of different landmarks must not overlap."""

from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32
from registry.contract import Batch, Landmarks, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/diversity")
class Diversity(nn.Module):
    """weight * mean over images of K - sum_u max_k p_k(u), with p_k sum-pooled over patches.

    Args:
        weight: loss weight.
        patch: side of the non-overlapping patches, in heatmap pixels. Landmarks are pushed out of
            each other's patch.
        both_views: add the same term for the second view.

    Shapes:
        landmarks.prob (B, K, h, w) -> scalar
    Range:
        0 if each patch has one landmark, weight * (K - 1) for each view if all are alike
    Source: thewlis sec 3
    """

    reads: tuple[str, ...] = ("landmarks.prob",)

    def __init__(self, *, weight: float = 1.0, patch: int = 4, both_views: bool = False) -> None:
        super().__init__()
        self.weight = weight
        self.patch = patch
        self._both_views = both_views
        if both_views:
            self.reads = (*self.reads, "warped_landmarks", "batch.warp")

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        overlap = self._overlap(need(outputs, "landmarks"))
        if self._both_views:
            view = need(outputs, "warped_landmarks")
            overlap = overlap + self._overlap(view)
        return self.weight * overlap

    def _overlap(self, landmarks: Landmarks) -> Tensor:
        prob = at_least_float32(need(landmarks, "prob"))
        # zero-pad incomplete patches at the right and bottom border
        pad_right, pad_bottom = (-side % self.patch for side in (prob.shape[-1], prob.shape[-2]))
        mass = F.avg_pool2d(F.pad(prob, (0, pad_right, 0, pad_bottom)), self.patch) * self.patch**2
        max_mass = mass.amax(dim=1).sum(dim=(-2, -1))
        return (prob.shape[1] - max_mass).mean()
