"""Supervised heatmap loss on annotated keypoints."""

import math

import torch
from torch import Tensor, nn

from components.ops.grid import around, at_least_float32
from components.ops.pixel_coordinates import from_pixel, to_pixel
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES

WINDOW_RADIUS_STD = 5  # about a millionth of a Gaussian's mass lies beyond this radius


@LOSSES.register_module("losses/annotated")
class Annotated(nn.Module):
    """weight * mean over annotated keypoints of the cross-entropy with a Gaussian target.

    Landmark k is keypoint k. The losses of an encoder's earlier stages are added.

    Args:
        weight: loss weight.
        deviation: standard deviation of the target, in normalized coordinates.
        earlier_weight: factor on the losses of the earlier stages.
        earlier_deviation: standard deviation of the earlier stages' target; None uses
            ``deviation``.

    Shapes:
        outputs.landmarks.prob (B, K, h, w), batch.keypoints (B, K, 2), batch.visible (B, K)
        -> scalar
    Source: none
    """

    reads = ("landmarks.prob", "batch.keypoints", "batch.visible")

    def __init__(
        self,
        *,
        weight: float = 1.0,
        deviation: float = 0.05,
        earlier_weight: float = 1.0,
        earlier_deviation: float | None = None,
    ) -> None:
        super().__init__()
        self.weight = weight
        self.deviation = deviation
        self.earlier_weight = earlier_weight
        self.earlier_deviation = earlier_deviation

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        stages = (need(outputs, "landmarks"), *(outputs.earlier_landmarks or ()))
        maps = [at_least_float32(need(stage, "prob")) for stage in stages]
        xy = need(batch, "keypoints")
        visible = need(batch, "visible")
        if xy.shape[1] != maps[0].shape[1]:
            raise ValueError(
                f"losses/annotated: {maps[0].shape[1]} landmarks, but {xy.shape[1]} annotated "
                f"keypoints. Set num_landmarks={xy.shape[1]}."
            )
        total = maps[0].new_zeros(())
        earlier = self.earlier_weight, self.earlier_deviation or self.deviation
        for stage, prob in enumerate(maps):
            weight, deviation = earlier if stage else (1.0, self.deviation)
            cross_entropy = weight * heatmap_cross_entropy(prob, xy, deviation)
            total = total + (cross_entropy * visible).sum() / visible.sum().clamp_min(1)
        return self.weight * total


def heatmap_cross_entropy(prob: Tensor, xy: Tensor, deviation: float) -> Tensor:
    """Return the cross-entropy of each map with a Gaussian at a point; NaN counts as 0.

    Shapes:
        prob (B, K, h, w), xy (B, K, 2) -> (B, K)
    """
    # the Gaussian is separable in x and y; only the window around it is read from the map
    height, width = prob.shape[-2:]
    x, y = xy.to(prob).nan_to_num().unbind(-1)
    columns, along_x = _gaussian_1d(x, width, deviation)
    rows, along_y = _gaussian_1d(y, height, deviation)
    window = (rows[..., None] * width + columns[..., None, :]).flatten(2)
    target = (along_y[..., None] * along_x[..., None, :]).flatten(2)
    return -(target * prob.flatten(2).gather(2, window).clamp_min(1e-9).log()).sum(dim=-1)


def _gaussian_1d(centers: Tensor, size: int, deviation: float) -> tuple[Tensor, Tensor]:
    """Return the pixel indices (B, K, n) around centers (B, K), and weights that sum to 1."""
    nearest = to_pixel(centers, size).round().clamp(0, size - 1).long()
    pixels = around(nearest, min(math.ceil(WINDOW_RADIUS_STD * deviation * size / 2), size - 1))
    z_scores = (from_pixel(pixels.to(centers), size) - centers[..., None]) / deviation
    clamped = pixels.clamp(0, size - 1)
    logits = torch.where(pixels == clamped, -z_scores.square() / 2, -torch.inf)
    return clamped, logits.softmax(dim=-1)
