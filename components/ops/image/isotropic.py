"""Lengths that are the same in every direction, on maps that need not be square.

Normalized coordinates span [-1, 1] on both axes, so a pixel of a wide map is shorter in x than in
y. As Zhang et al. do, multiply x and divide y by the square root of ``aspect``, width / height:
pixels are then square, and the map keeps its area. Nothing changes for a square map.
"""

import torch
from torch import Tensor

MIN_VARIANCE = 1e-8  # keeps the gradient of the square root finite


def aspect_ratio(maps: Tensor) -> float:
    """Return width / height of maps or images (..., h, w)."""
    return int(maps.shape[-1]) / int(maps.shape[-2])  # in a trace, sizes are tensors


def axis_scales(aspect: float) -> tuple[float, float]:
    """Return the factors that take x and y from normalized to isotropic units."""
    return aspect**0.5, aspect**-0.5


def to_isotropic(xy: Tensor, aspect: float) -> Tensor:
    """Convert points or lengths along x and y from normalized to isotropic units.

    Shapes:
        (..., 2) -> (..., 2)
    Source: zhang sec 3
    """
    if aspect == 1:
        return xy
    return torch.stack((xy[..., 0] * aspect**0.5, xy[..., 1] / aspect**0.5), dim=-1)


def from_isotropic(xy: Tensor, aspect: float) -> Tensor:
    """Convert points (..., 2) from isotropic to normalized units."""
    return to_isotropic(xy, 1 / aspect)


def covariance_to_isotropic(cov: Tensor, aspect: float) -> Tensor:
    """Convert covariances (..., 2, 2) from normalized to isotropic units."""
    return cov if aspect == 1 else to_isotropic(to_isotropic(cov, aspect).mT, aspect).mT


def linear_from_isotropic(matrix: Tensor, aspect: float) -> Tensor:
    """Convert linear maps (..., 2, 2), such as rotations, from isotropic to normalized units."""
    return matrix if aspect == 1 else from_isotropic(to_isotropic(matrix, aspect).mT, aspect).mT


def isotropic_variance(variances: Tensor, aspect: float) -> Tensor:
    """Return the square of the mean of the standard deviations along x and y, in isotropic units.

    Shapes:
        (..., 2) in normalized units -> (...)
    Source: zhang sec 3
    """
    return to_isotropic(variances.clamp_min(MIN_VARIANCE).sqrt(), aspect).mean(dim=-1).square()
