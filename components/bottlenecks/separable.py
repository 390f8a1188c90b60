"""IMM's bottleneck: each map becomes one point, computed separately per axis."""

from torch import Tensor, nn

from components.ops.confidence import concentration
from components.ops.grid import Grid
from components.ops.soft_argmax import separable_moments, separable_softmax
from registry.contract import Landmarks
from registry.ports import HEATMAPS, Ports
from registry.roles import BOTTLENECKS


@BOTTLENECKS.register_module("bottlenecks/separable")
class Separable(nn.Module):
    """Mean over the other axis, softmax, expectation.

    Args:
        grid: coordinate convention of the map; ``corners`` in the official code.

    Shapes:
        maps (B, K, h, w) of logits -> Landmarks with xy (B, K, 2), score and prob (B, K, h, w)
    Range:
        inside the map's outermost pixel centres; scores in (0, 1]: how concentrated the two
        softmaxes are; not calibrated
    Source: imm eq 3
    Differs: order (x, y); the official code has (y, x)
    """

    reads: Ports = (HEATMAPS,)
    fills = ("prob", "score")

    def __init__(self, *, grid: Grid = "half_pixel") -> None:
        super().__init__()
        self.grid = grid

    def forward(self, maps: Tensor) -> Landmarks:
        xy, variance = separable_moments(maps, self.grid)
        return Landmarks(xy=xy, score=concentration(variance), prob=separable_softmax(maps))
