"""Latent variables of stochastic video prediction: KL divergence and fixed noise."""

from __future__ import annotations

import torch
from torch import Tensor


def kl_divergence(
    mean: Tensor, log_var: Tensor, other_mean: Tensor, other_log_var: Tensor
) -> Tensor:
    """Return the Kullback-Leibler divergence of a normal distribution from another one.

    Args:
        mean, log_var: mean and log variance of the first distribution.
        other_mean, other_log_var: those of the second.

    Shapes:
        (..., N) each -> (...), summed over independent dimensions
    Source: svg sec 3
    """
    ratio = (log_var - other_log_var).exp()
    distance = (mean - other_mean).square() * (-other_log_var).exp()
    return (ratio + distance - 1 - log_var + other_log_var).sum(dim=-1) / 2


def fixed_noise(count: int, shape: tuple[int, ...], like: Tensor) -> Tensor:
    """Return the noise for ``count`` sampled futures, identical in every call.

    Shapes:
        -> (count, *shape), standard normal
    """
    generator = torch.Generator().manual_seed(0)
    return torch.randn(count, *shape, generator=generator).to(like)
