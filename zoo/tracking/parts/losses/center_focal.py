"""The loss of a detector that predicts a heatmap of centres and a map of sizes."""

from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32, axis
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES

MIN_TARGET_MASS = 10.0  # the divisor of a batch with hardly any instance


@LOSSES.register_module("losses/center_focal")
class CenterFocal(nn.Module):
    """weight * (quality focal loss of the centres + side_weight * L1 of the log sides near them).

    The target heatmap has a Gaussian at each box. Both terms are divided by its sum.

    Args:
        weight: loss weight.
        deviation: standard deviation of a Gaussian, in sides of its box.
        side_weight: weight of the second term.

    Shapes:
        center_logits and log_sides (B, h, w) in outputs.extra; boxes (B, N, 3), ignored_boxes
        (B, M, 3) and typical_side (B,) in batch.extra, see ``datasets/instance_patches`` -> scalar
    Source: none; after Li et al. 2020, "Generalized Focal Loss"
    """

    reads = ("extra.center_logits", "extra.log_sides", "batch.extra.boxes")

    def __init__(
        self, *, weight: float = 1.0, deviation: float = 0.07, side_weight: float = 0.2
    ) -> None:
        super().__init__()
        self.weight, self.deviation, self.side_weight = weight, deviation, side_weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        logits, log_sides = (
            at_least_float32(need(outputs, f"extra.{name}", "detectors/centernet"))
            for name in ("center_logits", "log_sides")
        )
        boxes, ignored, typical_side = (
            need(batch, f"extra.{name}", "datasets/instance_patches").detach().to(logits)
            for name in ("boxes", "ignored_boxes", "typical_side")
        )
        distances, nearest = _squared_distances(boxes, logits).min(dim=1)
        heatmap = (-distances / (2 * self.deviation**2)).exp()
        true_log_sides = (boxes[..., 2] / typical_side[:, None]).clamp_min(1e-6).log()
        true_log_sides = true_log_sides.gather(1, nearest.flatten(1)).view_as(log_sides)
        is_ignored = _squared_distances(ignored, logits).amin(dim=1) < (1 / 3) ** 2
        is_known = ~is_ignored | (heatmap > 0.1)

        cross_entropy = F.binary_cross_entropy_with_logits(logits, heatmap, reduction="none")
        focal = cross_entropy * (logits.sigmoid() - heatmap).square() * is_known
        side_error = heatmap * (log_sides - true_log_sides).abs()
        total = focal.sum() + self.side_weight * side_error.sum()
        return self.weight * total / heatmap.sum().clamp_min(MIN_TARGET_MASS)

    def example(self, example: Any) -> tuple[Outputs, Batch]:
        """Return inputs for ``registry.check``."""
        maps = {name: example.uniform(8, 8) for name in ("center_logits", "log_sides")}
        boxes = {name: example.uniform(2, 3) for name in ("boxes", "ignored_boxes")}
        return Outputs(extra=maps), Batch(extra={**boxes, "typical_side": example.uniform() + 1})


def _squared_distances(boxes: Tensor, maps: Tensor) -> Tensor:
    """Return each pixel's squared distance from each box in its sides; infinite for padding.

    Shapes:
        boxes (B, N, 3), maps (B, h, w) -> (B, N, h, w)
    """
    x, y, side = boxes[..., None, None].unbind(dim=2)
    rows, columns = (axis(size, like=maps) for size in maps.shape[-2:])
    squared = (columns - x).square() + (rows[:, None] - y).square()
    return torch.where(side > 0, squared / side.square(), torch.inf)
