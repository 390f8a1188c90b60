"""Appearance vectors of parts: pooled from one image's maps, spread over another's."""

from typing import Literal

import torch
from torch import Tensor

from components.ops.gaussians import spatial_softmax
from components.ops.grid import at_least_float32
from components.ops.image.rescale import resize

MIN_AREA = 1e-6  # in pixels; an empty map must not be divided by 0


def pool_parts(
    prob: Tensor, features: Tensor, reduction: Literal["sum", "mean"] = "mean"
) -> Tensor:
    """Return one vector per part: the features weighted by the part's map.

    Shapes:
        prob (B, K, h, w), features (B, D, h, w) -> (B, K, D)
    Source: factorized eq 1; lorenz sec 3
    Differs: ``mean`` follows the official code, 1 / (h w) of the paper's ``sum``
    """
    codes = torch.einsum("bkhw,bdhw->bkd", prob, features.to(prob.dtype))
    return codes if reduction == "sum" else codes / prob[0, 0].numel()


def average_parts(weights: Tensor, features: Tensor) -> Tensor:
    """Return the mean of the features under each map, whatever its size and its sum.

    Shapes:
        weights (B, K, i, j), at least 0; features (B, D, h, w) -> (B, K, D)
    """
    weights = resize(at_least_float32(weights), features.shape[-2:])
    areas = weights.sum(dim=(2, 3), keepdim=True).clamp_min(MIN_AREA)
    return pool_parts(weights / areas, features, "sum")


def one_code_per_map(codes: Tensor, drawn: Tensor) -> Tensor:
    """Repeat the vectors of the parts for each set of maps, such as the scales of a pyramid.

    Shapes:
        codes (B, K, D), drawn (B, S K, h, w) -> (B, S K, D)
    """
    if drawn.shape[1] <= codes.shape[1]:
        return codes
    return codes.repeat(1, drawn.shape[1] // codes.shape[1], 1)


def spread_parts(codes: Tensor, drawn: Tensor) -> Tensor:
    """Return the appearance map: sum_k v_k s_k / (1 + sum_j s_j).

    Shapes:
        codes (B, K, D), drawn (B, K, h, w) -> (B, D, h, w)
    Source: factorized sec 3; lorenz sec 3
    """
    codes = one_code_per_map(codes, drawn)
    total = torch.einsum("bkd,bkhw->bdhw", codes, drawn.to(codes.dtype))
    return total / (1 + drawn.sum(dim=1, keepdim=True))


def regions(logits: Tensor) -> Tensor:
    """Return maps that compete for every pixel: a softmax over channels, each map then normalised.

    Shapes:
        (B, K, h, w) -> (B, K, h, w), each map with sum 1
    Source: zhang sec 3
    """
    # in log space, so that a map that is weak everywhere still has a defined location
    return spatial_softmax(at_least_float32(logits).log_softmax(dim=1))
