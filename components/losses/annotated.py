"""Learn landmarks from annotation."""

from __future__ import annotations

import math

import torch
from torch import Tensor, nn

from components.ops.grid import around, at_least_float32
from components.ops.pixel_coordinates import from_pixel, to_pixel
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES

REACH = 5  # deviations; beyond them lies a millionth of a spot


@LOSSES.register_module("losses/annotated")
class Annotated(nn.Module):
    """weight * mean over annotated keypoints of the cross-entropy of a spot there and the map.

    Landmark k is keypoint k. The maps of earlier stages of an encoder add theirs.

    Args:
        weight: factor.
        deviation: of the spot, a Gaussian; the image is 2 wide.

    Shapes:
        outputs.landmarks.prob (B, K, h, w), batch.keypoints (B, K, 2), batch.visible (B, K)
        -> scalar
    Source: none
    """

    reads = ("landmarks.prob", "batch.keypoints", "batch.visible")

    def __init__(self, *, weight: float = 1.0, deviation: float = 0.05) -> None:
        super().__init__()
        self.weight, self.deviation = weight, deviation

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        found = (need(outputs, "landmarks"), *(outputs.earlier_landmarks or ()))
        maps = [at_least_float32(need(one, "prob", "bottlenecks/peak")) for one in found]
        data = "an annotated data set (data.train)"
        xy, there = need(batch, "keypoints", data), need(batch, "visible", data)
        if xy.shape[1] != maps[0].shape[1]:
            raise ValueError(
                f"losses/annotated: {maps[0].shape[1]} landmarks, but {xy.shape[1]} annotated "
                f"keypoints. Set num_landmarks={xy.shape[1]}."
            )
        # the spot is a product of one along x and one along y; only its window of the map is read
        height, width = maps[0].shape[-2:]
        x, y = xy.to(maps[0]).nan_to_num().unbind(-1)
        (columns, along_x), (rows, along_y) = self._spot(x, width), self._spot(y, height)
        window = (rows[..., None] * width + columns[..., None, :]).flatten(2)
        spot = (along_y[..., None] * along_x[..., None, :]).flatten(2)
        total = maps[0].new_zeros(())
        for prob in maps:
            missed = -(spot * prob.flatten(2).gather(2, window).clamp_min(1e-9).log()).sum(dim=-1)
            total = total + (missed * there).sum() / there.sum().clamp_min(1)
        return self.weight * total

    def _spot(self, places: Tensor, size: int) -> tuple[Tensor, Tensor]:
        """Return the pixels (B, K, n) of an axis around places (B, K), and their shares of 1."""
        nearest = to_pixel(places, size).round().clamp(0, size - 1).long()
        pixels = around(nearest, min(math.ceil(REACH * self.deviation * size / 2), size - 1))
        far = (from_pixel(pixels.to(places), size) - places[..., None]) / self.deviation
        inside = pixels.clamp(0, size - 1)
        return inside, torch.where(pixels == inside, -far.square() / 2, -torch.inf).softmax(dim=-1)
