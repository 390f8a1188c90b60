"""Landmarks at the geometric medians of their heatmaps."""

import torch
from torch import Tensor, nn

from components.ops.gaussians import spatial_softmax
from components.ops.grid import axis
from components.ops.local_mean import find_peak, mean_around_peak
from registry.contract import Landmarks
from registry.ports import HEATMAPS, Ports
from registry.roles import BOTTLENECKS

PEAK_RADIUS = 0.15
SMOOTHING = 0.03  # about one pixel of a map: nearer pixels do not count more


@BOTTLENECKS.register_module("bottlenecks/median")
class Median(nn.Module):
    """Softmax, then the point with the least expected distance from the keypoint.

    It stays on a peak that has most of the mass, and otherwise moves towards the other peaks.

    Args:
        iterations: steps of Weiszfeld's algorithm, which starts at the highest peak.

    Shapes:
        maps (B, K, h, w) of logits -> Landmarks with xy and prob (B, K, h, w)
    Source: none
    """

    reads: Ports = (HEATMAPS,)
    fills = ("prob",)

    def __init__(self, *, iterations: int = 4) -> None:
        super().__init__()
        self.iterations = iterations

    def forward(self, maps: Tensor) -> Landmarks:
        prob = spatial_softmax(maps, 1.0)
        xy, _ = mean_around_peak(prob, find_peak(prob.detach()), PEAK_RADIUS)
        ys, xs = (axis(size, like=prob) for size in prob.shape[-2:])
        for _ in range(self.iterations):
            dx, dy = (xs - xy[..., :1])[..., None, :], (ys - xy[..., 1:])[..., None]
            weights = prob * (dx.square() + dy.square() + SMOOTHING**2).rsqrt()
            columns, rows = weights.sum(dim=-2), weights.sum(dim=-1)
            sums = torch.stack(((columns * xs).sum(dim=-1), (rows * ys).sum(dim=-1)), dim=-1)
            xy = sums / rows.sum(dim=-1, keepdim=True)
        return Landmarks(xy=xy, prob=prob)
