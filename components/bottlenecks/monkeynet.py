"""Monkey-Net's bottleneck: a Gaussian fitted to each heatmap, with a minimum eigenvalue."""

from torch import Tensor, nn

from components.ops.confidence import concentration
from components.ops.gaussians import moments, smaller_eigenvalue, spatial_softmax
from components.ops.grid import Grid
from registry.contract import Landmarks
from registry.ports import HEATMAPS, Ports
from registry.roles import BOTTLENECKS

PROB_EPS = 1e-7  # added to every cell of a map, so its sum is not exactly 1


@BOTTLENECKS.register_module("bottlenecks/monkeynet")
class MonkeyNet(nn.Module):
    """Softmax, then mean and covariance, scaled up uniformly to reach ``min_eigenvalue``.

    Args:
        temperature: softmax temperature.
        min_eigenvalue: minimum eigenvalue of a covariance.
        grid: coordinate convention of the map; ``corners`` in the official code.

    Shapes:
        maps (B, K, h, w) of logits -> Landmarks with xy, cov, score and prob (B, K, h, w)
    Range:
        eigenvalues of covariances are at least ``min_eigenvalue``; scores in (0, 1]: how
        concentrated a map is; not calibrated
    Source: monkeynet eq 1; monkeynet sec 3.1
    Differs: as in the official code, 1e-7 is added to the maps
    """

    reads: Ports = (HEATMAPS,)
    fills = ("cov", "prob", "score")

    def __init__(
        self, *, temperature: float = 0.1, min_eigenvalue: float = 0.001, grid: Grid = "half_pixel"
    ) -> None:
        super().__init__()
        self.temperature = temperature
        self.min_eigenvalue = min_eigenvalue
        self.grid = grid

    def forward(self, maps: Tensor) -> Landmarks:
        prob = spatial_softmax(maps, self.temperature)
        xy, cov = moments(prob + PROB_EPS, self.grid)
        # moments subtracts the squared mean once, as if the sum were 1
        excess = PROB_EPS * prob.shape[-2] * prob.shape[-1]
        cov = cov + excess * xy[..., :, None] * xy[..., None, :]
        score = concentration(cov[..., 0, 0] + cov[..., 1, 1])
        eigenvalue = smaller_eigenvalue(cov).clamp_min(1e-8)
        cov = cov * (eigenvalue.clamp_min(self.min_eigenvalue) / eigenvalue)[..., None, None]
        return Landmarks(xy=xy, cov=cov, score=score, prob=prob)
