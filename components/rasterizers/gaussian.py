"""One map per landmark, shaped by its covariance."""

from typing import Literal

from torch import Tensor, nn

from components.ops.gaussians import circular, draw_gaussians, normalise
from components.ops.grid import Grid
from registry.conditions import only_with
from registry.contract import Landmarks
from registry.image_size import ImageSize, as_pair, as_size
from registry.ports import Port, Ports, one_per_landmark
from registry.roles import RASTERIZERS


@RASTERIZERS.register_module("rasterizers/gaussian")
@only_with("map_size=None", lambda a: not a.map_size, "stride")
class Gaussian(nn.Module):
    """Draw landmarks as maps with value 1 at each mean.

    Args:
        image_size: side of the image, or (height, width).
        stride: downsampling factor of the maps; 8 in IMM.
        map_size: size of the maps, whatever the image's; None for ``image_size // stride``.
        kernel: ``rational`` 1 / (1 + m) (factorized, Lorenz) or ``exponential`` exp(-m), with m the
            squared Mahalanobis distance.
        variance: variance of landmarks without a covariance, in every direction.
        scale: factor on the covariance; 1 / 0.64 in Lorenz et al., 2 in Monkey-Net.
        grid: coordinate convention of the maps; ``left_edge`` in the official code.
        normaliser: divisor of the maps: a number, or ``sum`` for each map's own sum; 100 or ``sum``
            in Monkey-Net.

    Shapes:
        Landmarks with xy (B, K, 2) and maybe cov (B, K, 2, 2) -> (B, K, h, w), h = H / stride
    Range:
        (0, 1], divided by the normaliser
    Source: factorized eq 2; lorenz sec 3; imm eq 4; monkeynet eq 2
    """

    fills: Ports = (Port("drawn", channels=one_per_landmark, blank=0),)

    def __init__(
        self,
        *,
        image_size: ImageSize,
        stride: int = 1,
        map_size: ImageSize | None = None,
        kernel: Literal["rational", "exponential"] = "rational",
        variance: float = 0.01,
        scale: float = 1.0,
        grid: Grid = "half_pixel",
        normaliser: float | Literal["sum"] = 1.0,
    ) -> None:
        super().__init__()
        self.size = map_size or as_size(image_size, stride)
        self.kernel = kernel
        self.variance = variance
        self.scale = scale
        self.grid = grid
        self.normaliser = normaliser

    def forward(self, landmarks: Landmarks) -> Tensor:
        cov = landmarks.cov
        height, width = as_pair(self.size)
        if cov is None:
            cov = circular(landmarks.xy, self.variance, width / height)
        drawn = draw_gaussians(
            landmarks.xy, self.scale * cov, height, width, self.kernel, self.grid
        )
        return normalise(drawn, self.normaliser)
