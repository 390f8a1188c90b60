"""Each landmark's map must have a single peak: Zhang et al.'s concentration constraint."""

import math

from torch import Tensor, nn

from components.ops.gaussians import moments
from components.ops.image.isotropic import aspect_ratio, isotropic_variance
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/concentration")
class Concentration(nn.Module):
    """weight * mean over images of the sum over landmarks of 2 pi e s^2.

    s is the standard deviation of the landmark's map, the mean of those along x and y, in units of
    the image's side, sqrt(height * width). 2 pi e s^2 is the exponential of the entropy of a
    Gaussian of that width.

    Args:
        weight: loss weight; 100 in the official code.

    Shapes:
        landmarks.prob (B, K, h, w) -> scalar
    Source: zhang sec 3
    """

    reads = ("landmarks.prob",)

    def __init__(self, *, weight: float = 100.0) -> None:
        super().__init__()
        self.weight = weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        landmarks = need(outputs, "landmarks")
        prob = need(landmarks, "prob")
        _, cov = moments(prob)
        variances = cov.diagonal(dim1=-2, dim2=-1) / 4  # from normalized coordinates to image sides
        variance = isotropic_variance(variances, aspect_ratio(prob))
        return self.weight * 2 * math.pi * math.e * variance.sum(dim=-1).mean()
