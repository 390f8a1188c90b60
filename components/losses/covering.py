"""Spread landmarks over all of what moves."""

from __future__ import annotations

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32, plane
from components.ops.image.foreground_mask import foreground_mask
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/covering")
class Covering(nn.Module):
    """weight * mean over foreground pixels z of min(``max_sq_distance``, min_k |z - p_k|^2).

    That is the error of k-means whose centres are the landmarks. Rendering alone leaves several of
    them at one place, and none on ears and legs, as drawing what is small well gains little.

    Args:
        weight: factor.
        temperature: squared distances that differ by less count as equal, so that a landmark is
            drawn by pixels that another one is just nearer to.
        max_sq_distance: squared distance beyond which a pixel draws no landmark: a shadow, or
            another animal.

    Shapes:
        outputs.landmarks.xy (B, K, 2), batch.target, batch.scene (B, 3, H, W) -> scalar
    Source: none
    """

    reads = ("landmarks", "batch.target", "batch.scene")

    def __init__(
        self, *, weight: float = 3.0, temperature: float = 0.003, max_sq_distance: float = 0.1
    ) -> None:
        super().__init__()
        self.weight, self.temperature, self.max_sq_distance = weight, temperature, max_sq_distance

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        xy = at_least_float32(need(outputs, "landmarks", "a pipeline with landmarks").xy)
        there = foreground_mask(need(batch, "target"), need(batch, "scene"))
        there = at_least_float32(F.avg_pool2d(there, 2))
        places = plane(there.shape[-2], there.shape[-1], like=xy).flatten(0, 1)
        there = there.flatten(1)  # (B, P)
        apart = (places[:, None] - xy[:, None]).square().sum(dim=-1)  # (B, P, K)
        apart = F.pad(apart, (0, 1), value=self.max_sq_distance)
        nearest = -self.temperature * torch.logsumexp(-apart / self.temperature, dim=-1)
        return self.weight * ((nearest * there).sum(dim=1) / (there.sum(dim=1) + 1)).mean()
