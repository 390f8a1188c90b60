"""Zhang et al.'s decoder input: soft assignments of pixels to landmarks and background."""

import math
from collections.abc import Sequence

import torch
from torch import Tensor, nn

from components.ops.gaussians import circular, mahalanobis
from components.ops.grid import at_least_float32
from registry.contract import Landmarks
from registry.ports import Port, Ports
from registry.roles import RASTERIZERS


@RASTERIZERS.register_module("rasterizers/shares")
class Shares(nn.Module):
    """Gaussian densities of the landmarks against a uniform background, divided by their sum.

    Args:
        image_size: height and width of the image.
        deviations: standard deviations of the Gaussians, in normalized coordinates; one set of maps
            each.
        stride: downsampling factor of the maps, whose side is H = W = image_size / stride.

    Shapes:
        Landmarks with xy (B, K, 2) -> (B, L (K + 1), H, W): for each of L deviations, K landmarks
        and the background
    Range:
        (0, 1), the K + 1 maps of a deviation sum to 1
    Source: zhang sec 3
    Differs: densities have the factor 1 / variance; in the official code it is 1 / variance^2 over
        the number of pixels, which makes large images almost all background
    """

    fills: Ports = (Port("drawn", blank=0),)

    def __init__(
        self,
        *,
        image_size: int,
        deviations: Sequence[float] = (0.25, 0.25 * 2**0.5, 0.5, 0.5 * 2**0.5, 1.0),
        stride: int = 1,
    ) -> None:
        super().__init__()
        self.size = image_size // stride
        self.deviations = tuple(deviations)

    def forward(self, landmarks: Landmarks) -> Tensor:
        size = self.size
        maps = [
            shares(landmarks.xy, std**2, 2 / (math.pi * std**2), size, size)
            for std in self.deviations
        ]
        return torch.cat(maps, dim=1)


def shares(xy: Tensor, variance: float, peak: float, height: int, width: int) -> Tensor:
    """Return g_k / (1 + sum_j g_j), and 1 / (1 + sum_j g_j) for the background.

    g_k is ``peak`` exp(-0.5 |z - xy_k|^2 / variance) at pixel z, in the units of
    ops/image/isotropic.py: it is round also if the map is not square.

    Shapes:
        (B, K, 2) -> (B, K + 1, height, width)
    Source: zhang sec 3
    """
    xy = at_least_float32(xy)
    cov = circular(xy, variance, width / height)
    sq_distance = mahalanobis(xy, cov, height, width, "half_pixel")
    logits = math.log(peak) - 0.5 * sq_distance
    return torch.cat((logits, torch.zeros_like(logits[:, :1])), dim=1).softmax(dim=1)
