"""Find keypoints by their looks: a ridge regression from patch features to heatmaps."""

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import plane


def unit_patches(features: Tensor) -> Tensor:
    """Return feature maps (..., C, h, w) as vectors (..., h w, C) of length 1."""
    return F.normalize(features.flatten(-2).mT.float(), dim=-1)


def fit_readout(features: Tensor, xy: Tensor, deviation: float, penalty: float) -> Tensor:
    """Return the weights (C, J) that give a Gaussian at each keypoint, and 0 elsewhere.

    Unlike the similarity to one patch, this also learns what tells a part from its neighbours.

    Args:
        features: (N, C, h, w) of labelled images.
        xy: (N, J, 2) in [-1, 1]; NaN where an image does not show a keypoint. With
            (N, J, M, 2), each heatmap has M Gaussians.
        deviation: of the Gaussians, in the same units.
        penalty: of the ridge regression, for features of unit length.
    """
    centres = plane(*features.shape[-2:]).reshape(-1, 1, 2)
    distances = (centres - xy.flatten(1, -2)[:, None]).norm(dim=-1).flatten(0, 1)
    targets = torch.exp(-0.5 * (distances / deviation) ** 2).nan_to_num(0)
    targets = targets.unflatten(1, (xy.shape[1], -1)).amax(dim=-1)
    inputs = unit_patches(features).flatten(0, 1)
    gram = inputs.T @ inputs + penalty * torch.eye(inputs.shape[1])
    return torch.cholesky_solve(inputs.T @ targets, torch.linalg.cholesky(gram))


def apply_readout(features: Tensor, weights: Tensor, size: int) -> Tensor:
    """Return the heatmaps (N, J, size, size) of features (N, C, h, w) under weights (C, J)."""
    heatmaps = (unit_patches(features) @ weights).mT.unflatten(-1, features.shape[-2:])
    return F.interpolate(heatmaps, size, mode="bicubic")
