"""Flat heatmaps for keypoints that an image does not show."""

from collections.abc import Sequence

import torch
from torch import Tensor, nn

from components.ops.backend.transfer import constant
from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/hidden")
class Hidden(nn.Module):
    """weight * mean over keypoints of how peaked the map of a hidden keypoint is.

    A keypoint is hidden if it lies outside the image or has no label. Without this loss, its
    heatmap is never trained, and peaks sharply at a wrong position. Peakedness is the Renyi
    divergence of order 2 from the uniform map; minimising it lowers the peaks but barely changes
    their ranking.

    Args:
        weight: loss weight.
        probabilities: for each keypoint, the probability that a missing label means hidden rather
            than unknown; 1 for all if empty.
        skip_unlabelled: ignore images without any label, such as those that supervise only a mask.

    Shapes:
        outputs.landmarks.prob (B, K, h, w), batch.keypoints (B, K, 2), batch.visible (B, K)
        -> scalar
    Source: none
    """

    reads = ("landmarks.prob", "batch.keypoints", "batch.visible")

    def __init__(
        self,
        *,
        weight: float = 0.3,
        probabilities: Sequence[float] = (),
        skip_unlabelled: bool = False,
    ) -> None:
        super().__init__()
        self.weight = weight
        self.probabilities = tuple(probabilities)
        self.skip_unlabelled = skip_unlabelled

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        prob = at_least_float32(need(need(outputs, "landmarks"), "prob"))
        xy = need(batch, "keypoints")
        visible = need(batch, "visible")
        if len(self.probabilities) not in (0, prob.shape[1]):
            raise ValueError(
                f"losses/hidden: {len(self.probabilities)} probabilities, but {prob.shape[1]} "
                "keypoints. Give one for each."
            )
        if_missing = constant(self.probabilities or 1.0, prob)
        hidden = (1 - visible) * torch.where(xy.isnan().any(dim=-1), if_missing, 1.0)
        if self.skip_unlabelled:
            hidden = hidden * xy.isfinite().flatten(1).any(dim=1, keepdim=True)
        divergence = (prob.square().sum(dim=(-2, -1)) * prob[0, 0].numel()).log()
        return self.weight * (hidden * divergence).mean()
