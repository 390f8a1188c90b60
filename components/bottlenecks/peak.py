"""Landmarks at the peaks of their heatmaps."""

from __future__ import annotations

import math

import torch
from torch import Tensor, nn

from components.ops.confidence import MIN_SCORE
from components.ops.gaussians import spatial_softmax
from components.ops.grid import around
from components.ops.pixel_coordinates import from_pixel
from registry._compat.import_paths import keep_old_names
from registry.contract import Landmarks
from registry.roles import BOTTLENECKS


@BOTTLENECKS.register_module("bottlenecks/peak")
class Peak(nn.Module):
    """Softmax, then the mean position in a window around the maximum.

    Where a map has two peaks, such as both ears, the global mean would lie between them.

    Args:
        radius: radius of that window; the image is 2 wide.

    Shapes:
        maps (B, K, h, w) of logits -> Landmarks with xy, score and prob (B, K, h, w)
    Range:
        scores in (0, 1]: the probability mass near the peak
    Source: none; for landmarks trained on labels. IMM takes the mean of the whole map
    """

    fills = ("prob", "score")

    def __init__(self, *, radius: float = 0.15) -> None:
        super().__init__()
        self.radius = radius

    def forward(self, maps: Tensor) -> Landmarks:
        prob = spatial_softmax(maps, 1.0)
        xy, mass = mean_around_peak(prob, prob.flatten(2).argmax(dim=-1), self.radius)
        return Landmarks(xy=xy, score=mass.detach().clamp(MIN_SCORE, 1.0), prob=prob)


def mean_around_peak(prob: Tensor, peak: Tensor, radius: float) -> tuple[Tensor, Tensor]:
    """Return the mean position and the probability mass within ``radius`` of each map's peak.

    Shapes:
        prob (B, K, h, w), which sum to 1; peak (B, K), indices into the flattened maps
        -> (B, K, 2), (B, K)
    """
    height, width = prob.shape[-2:]
    (ys, sq_dy), (xs, sq_dx) = (
        _axis_window(index, size, radius)
        for index, size in ((peak // width, height), (peak % width, width))
    )
    # only the window around the peak is read, which is much smaller than the map
    window = ys.clamp(0, height - 1)[..., None] * width + xs.clamp(0, width - 1)[..., None, :]
    local_prob = prob.flatten(2).gather(2, window.flatten(2)).view(window.shape)
    local_prob = local_prob * (sq_dy[..., None] + sq_dx[..., None, :] <= radius**2)
    columns, rows = local_prob.sum(dim=-2), local_prob.sum(dim=-1)
    mass = rows.sum(dim=-1)
    x = (columns * from_pixel(xs.to(prob), width)).sum(dim=-1)
    y = (rows * from_pixel(ys.to(prob), height)).sum(dim=-1)
    return torch.stack([x, y], dim=-1) / mass[..., None], mass


def _axis_window(peak: Tensor, size: int, radius: float) -> tuple[Tensor, Tensor]:
    """Return the pixels (B, K, n) of an axis around a peak and their squared distances from it.

    The distance is infinite for pixels outside the map.
    """
    pixels = around(peak, min(math.ceil(radius * size / 2), size - 1))
    sq_distance = (2 * (pixels - peak[..., None]) / size).square()
    return pixels, torch.where((pixels >= 0) & (pixels < size), sq_distance, torch.inf)


keep_old_names(__name__)
