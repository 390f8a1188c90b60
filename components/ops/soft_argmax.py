"""Soft-argmax: differentiable coordinates from heatmaps."""

import torch
from torch import Tensor

from components.ops.gaussians import moments, spatial_softmax
from components.ops.grid import Grid, at_least_float32, axis


def separable_soft_argmax(logits: Tensor, grid: Grid = "half_pixel") -> Tensor:
    """Return the points of :func:`separable_moments`.

    Shapes:
        (B, K, h, w) -> (B, K, 2), order (x, y)
    """
    return separable_moments(logits, grid)[0]


def separable_moments(logits: Tensor, grid: Grid = "half_pixel") -> tuple[Tensor, Tensor]:
    """Return one point per map, each axis from the mean of the logits over the other axis.

    Shapes:
        (B, K, h, w) -> (B, K, 2), order (x, y); variance along x plus along y (B, K), no gradient
    Range:
        inside the interval of ``grid``
    Source: keypointgan sec F.2; imm eq 3
    Differs: none; this is not the expectation of a 2-D softmax
    """
    logits = at_least_float32(logits)
    height, width = logits.shape[-2:]
    prob_x = logits.mean(dim=-2).softmax(dim=-1)  # (B, K, w)
    prob_y = logits.mean(dim=-1).softmax(dim=-1)  # (B, K, h)
    coords_x, coords_y = axis(width, grid, logits), axis(height, grid, logits)
    x = (prob_x * coords_x).sum(dim=-1)
    y = (prob_y * coords_y).sum(dim=-1)
    xy = torch.stack((x, y), dim=-1)
    second_moment = (prob_x * coords_x**2).sum(dim=-1) + (prob_y * coords_y**2).sum(dim=-1)
    return xy, (second_moment - xy.square().sum(dim=-1)).detach()


def separable_softmax(logits: Tensor) -> Tensor:
    """Return the distribution whose mean :func:`separable_moments` takes; each map sums to 1.

    Shapes:
        (B, K, h, w) -> (B, K, h, w)
    """
    logits = at_least_float32(logits)
    along_x = logits.mean(dim=-2, keepdim=True).softmax(dim=-1)
    along_y = logits.mean(dim=-1, keepdim=True).softmax(dim=-2)
    return along_x * along_y


def soft_argmax(logits: Tensor, grid: Grid = "half_pixel") -> Tensor:
    """Return one point per map: the expectation of a softmax over the whole map.

    Shapes:
        (B, K, h, w) -> (B, K, 2), order (x, y)
    Range:
        inside the interval of ``grid``
    Source: keypointgan sec F.2; imm eq 3
    Differs: none from the papers' text; the official codes have ``separable_soft_argmax``
    """
    return moments(spatial_softmax(logits), grid)[0]
