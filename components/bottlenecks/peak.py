"""Landmarks at the peaks of their heatmaps."""

from torch import Tensor, nn

from components.ops.confidence import MIN_SCORE
from components.ops.gaussians import spatial_softmax
from components.ops.local_mean import find_peak, mean_around_peak
from registry.contract import Landmarks
from registry.ports import HEATMAPS, Ports
from registry.roles import BOTTLENECKS


@BOTTLENECKS.register_module("bottlenecks/peak")
class Peak(nn.Module):
    """Softmax, then the mean position in a window around the maximum.

    Where a map has two peaks, such as both ears, the global mean would lie between them.

    Args:
        radius: radius of the window, in normalized coordinates.

    Shapes:
        maps (B, K, h, w) of logits -> Landmarks with xy, score and prob (B, K, h, w)
    Range:
        scores in (0, 1]: the probability mass near the peak
    Source: none; for landmarks trained on labels. IMM takes the mean of the whole map
    """

    reads: Ports = (HEATMAPS,)
    fills = ("prob", "score")

    def __init__(self, *, radius: float = 0.15) -> None:
        super().__init__()
        self.radius = radius

    def forward(self, maps: Tensor) -> Landmarks:
        prob = spatial_softmax(maps, 1.0)
        xy, mass = mean_around_peak(prob, find_peak(prob.detach()), self.radius)
        return Landmarks(xy=xy, score=mass.detach().clamp(MIN_SCORE, 1.0), prob=prob)
