"""The outline of the subject, as one map."""

from torch import Tensor, nn

from components.ops.gaussians import circular, draw_gaussians
from components.ops.regions import FOREGROUND, find_silhouette
from registry.contract import Landmarks
from registry.ports import Port, Ports
from registry.roles import RASTERIZERS


@RASTERIZERS.register_module("rasterizers/silhouette")
class Silhouette(nn.Module):
    """Return the subject and shadow mask of ``bottlenecks/regions``, or else summed Gaussians.

    Args:
        map_size: side of the map in which the Gaussians are drawn.
        variance: variance of landmarks without a covariance, in every direction.

    Shapes:
        Landmarks -> (B, 1, h, w)
    Range:
        [0, 1]
    Source: none
    """

    fills: Ports = (Port("drawn", channels=1, blank=0),)

    def __init__(self, *, map_size: int = 64, variance: float = 0.01) -> None:
        super().__init__()
        self.map_size = map_size
        self.variance = variance

    def forward(self, landmarks: Landmarks) -> Tensor:
        if FOREGROUND in landmarks.extra:
            return find_silhouette(landmarks.extra)
        xy = landmarks.xy
        size = self.map_size
        cov = circular(xy, self.variance) if landmarks.cov is None else landmarks.cov
        drawn = draw_gaussians(xy, 4 * cov, size, size, "exponential")
        if landmarks.score is not None:
            drawn = drawn * landmarks.score[..., None, None]
        return drawn.sum(dim=1, keepdim=True).clamp(max=1)
