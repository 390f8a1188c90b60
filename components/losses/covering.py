"""Spread landmarks over the whole foreground."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32, plane
from components.ops.image.isotropic import aspect_ratio, to_isotropic
from components.training.foreground import find_foreground
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/covering")
class Covering(nn.Module):
    """weight * mean over foreground pixels z of min(``max_sq_distance``, min_k |z - p_k|^2).

    This is the k-means objective, with the landmarks as centres. Reconstruction alone leaves
    several landmarks at one position and none on ears and legs, since small parts add little to the
    reconstruction error.

    Args:
        weight: loss weight.
        temperature: temperature of the soft minimum, in squared distance, so that a landmark is
            also attracted by pixels that are slightly nearer to another one.
        max_sq_distance: squared distance beyond which a pixel attracts no landmark, so that a
            shadow or another animal is ignored.

    Shapes:
        outputs.landmarks.xy (B, K, 2), batch.target, batch.scene (B, 3, H, W) -> scalar
    Source: none
    """

    reads = ("landmarks", "batch.target", "batch.scene")

    def __init__(
        self, *, weight: float = 3.0, temperature: float = 0.003, max_sq_distance: float = 0.1
    ) -> None:
        super().__init__()
        self.weight = weight
        self.temperature = temperature
        self.max_sq_distance = max_sq_distance

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        xy = at_least_float32(need(outputs, "landmarks").xy)
        foreground = find_foreground(batch)
        foreground = at_least_float32(F.avg_pool2d(foreground, 2))
        pixels = plane(foreground.shape[-2], foreground.shape[-1], like=xy).flatten(0, 1)
        offsets = to_isotropic(pixels[:, None] - xy[:, None], aspect_ratio(foreground))
        foreground = foreground.flatten(1)  # (B, P)
        sq_distances = offsets.square().sum(dim=-1)  # (B, P, K)
        sq_distances = F.pad(sq_distances, (0, 1), value=self.max_sq_distance)
        nearest = -self.temperature * torch.logsumexp(-sq_distances / self.temperature, dim=-1)
        return (
            self.weight * ((nearest * foreground).sum(dim=1) / (foreground.sum(dim=1) + 1)).mean()
        )
