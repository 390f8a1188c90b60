"""The factorized model's bottleneck: each map becomes the Gaussian with its moments."""

from typing import Literal

from torch import Tensor, nn

from components.layers.readout import apply_readout
from components.ops.confidence import MIN_SCORE, concentration
from components.ops.gaussians import circular, moments, positive_definite, spatial_softmax
from components.ops.grid import Grid
from components.ops.image.isotropic import aspect_ratio, covariance_to_isotropic
from components.ops.stats.calibration import mass_around
from registry.conditions import only_with
from registry.contract import Landmarks
from registry.ports import HEATMAPS, Ports
from registry.protocols import Bottleneck
from registry.roles import BOTTLENECKS


@BOTTLENECKS.register_module("bottlenecks/gaussian")
@only_with("covariance='fixed'", lambda a: a.covariance == "fixed", "variance")
class Gaussian(nn.Module):
    """Softmax, then mean and covariance.

    Args:
        covariance: ``fitted`` uses the heatmap's covariance; ``fixed`` an isotropic one of
            ``variance``; ``circular`` an isotropic one with the heatmap's mean variance.
        variance: variance of the fixed covariance; 0.008 in the official BBC configuration.
        temperature: softmax temperature.
        grid: coordinate convention of the map; ``left_edge`` in the official code.
        score: ``spread`` measures how concentrated the heatmap (not its Gaussian) is. ``mass`` is
            the probability mass around the landmark, which is low between two peaks.
        readout: optional bottleneck that computes the positions instead; other fields are kept.

    Shapes:
        maps (B, K, h, w) of logits -> Landmarks with xy, cov, score and prob (B, K, h, w)
    Range:
        covariances are positive definite for any input: eigenvalues are at least 1e-6;
        scores in (0, 1], not calibrated
    Source: factorized sec 3; factorized sec 4.1
    Differs: a stable softmax, and the floor on eigenvalues; the official code overflows and can
        return singular matrices
    """

    reads: Ports = (HEATMAPS,)
    fills = ("cov", "prob", "score")

    def __init__(
        self,
        *,
        covariance: Literal["fitted", "fixed", "circular"] = "fitted",
        variance: float = 0.008,
        temperature: float = 1.0,
        grid: Grid = "half_pixel",
        score: Literal["spread", "mass"] = "spread",
        readout: Bottleneck | None = None,
    ) -> None:
        super().__init__()
        self.readout = readout
        self.covariance = covariance
        self.variance = variance
        self.temperature = temperature
        self.grid = grid
        self._scores_mass = score == "mass"

    def forward(self, maps: Tensor) -> Landmarks:
        prob = spatial_softmax(maps, self.temperature)
        xy, cov = moments(prob, self.grid)
        if self._scores_mass:
            score = mass_around(prob.detach(), xy.detach()).clamp(MIN_SCORE, 1.0)
        else:
            score = concentration(cov[..., 0, 0] + cov[..., 1, 1])
        if self.covariance != "fitted":
            aspect = aspect_ratio(maps)
            unit_circle = circular(xy, 1.0, aspect)
            cov = covariance_to_isotropic(cov, aspect)
            mean_variance = cov.diagonal(dim1=-2, dim2=-1).mean(dim=-1)[..., None, None]
            cov = unit_circle * (self.variance if self.covariance == "fixed" else mean_variance)
        landmarks = Landmarks(xy=xy, cov=positive_definite(cov), score=score, prob=prob)
        return apply_readout(landmarks, self.readout, maps)
