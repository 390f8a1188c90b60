"""A landmark at the highest place of its map."""

from __future__ import annotations

import math

import torch
from torch import Tensor, nn

from components.ops.confidence import LEAST
from components.ops.gaussians import spatial_softmax
from components.ops.grid import around
from components.ops.pixel_coordinates import from_pixel
from registry.contract import Landmarks
from registry.roles import BOTTLENECKS


@BOTTLENECKS.register_module("bottlenecks/peak")
class Peak(nn.Module):
    """Softmax, then the mean of what lies near the highest value.

    Where a map has two peaks, such as both ears, the mean of all of it would lie between them.

    Args:
        radius: distance that counts as near; the image is 2 wide.

    Shapes:
        maps (B, K, h, w) of logits -> Landmarks with xy, score and prob (B, K, h, w)
    Range:
        scores in (0, 1]: how much of a map lies near its peak
    Source: none; for landmarks trained on labels. IMM takes the mean of the whole map
    """

    fills = ("prob", "score")

    def __init__(self, *, radius: float = 0.15) -> None:
        super().__init__()
        self.radius = radius

    def forward(self, maps: Tensor) -> Landmarks:
        prob = spatial_softmax(maps, 1.0)
        xy, share = mean_near(prob, prob.flatten(2).argmax(dim=-1), self.radius)
        return Landmarks(xy=xy, score=share.detach().clamp(LEAST, 1.0), prob=prob)


def mean_near(prob: Tensor, peak: Tensor, radius: float) -> tuple[Tensor, Tensor]:
    """Return the mean of what lies within ``radius`` of a peak of each map, and its share.

    Shapes:
        prob (B, K, h, w), which sum to 1; peak (B, K), pixels of the flattened maps
        -> (B, K, 2), (B, K)
    """
    height, width = prob.shape[-2:]
    (ys, near_y), (xs, near_x) = (
        _around(at, size, radius) for at, size in ((peak // width, height), (peak % width, width))
    )
    # only the window around the peak is read, which is much smaller than the map
    window = ys.clamp(0, height - 1)[..., None] * width + xs.clamp(0, width - 1)[..., None, :]
    near = prob.flatten(2).gather(2, window.flatten(2)).view(window.shape)
    near = near * (near_y[..., None] + near_x[..., None, :] <= radius**2)
    columns, rows = near.sum(dim=-2), near.sum(dim=-1)
    share = rows.sum(dim=-1)
    x = (columns * from_pixel(xs.to(prob), width)).sum(dim=-1)
    y = (rows * from_pixel(ys.to(prob), height)).sum(dim=-1)
    return torch.stack([x, y], dim=-1) / share[..., None], share


def _around(peak: Tensor, size: int, radius: float) -> tuple[Tensor, Tensor]:
    """Return the pixels (B, K, n) of an axis around a peak and their squared distances from it.

    The distance is infinite where there is no such pixel.
    """
    pixels = around(peak, min(math.ceil(radius * size / 2), size - 1))
    far = (2 * (pixels - peak[..., None]) / size).square()
    return pixels, torch.where((pixels >= 0) & (pixels < size), far, torch.inf)
