"""Latent variables of stochastic video prediction: KL divergence and fixed noise."""

import torch
from torch import Tensor

from components.ops.grid import at_least_float32

MAX_LOG_VAR = 10.0  # log variances are clamped to this magnitude


def split_gaussian(parameters: Tensor) -> tuple[Tensor, Tensor]:
    """Return the mean and the log variance (..., N) that a network gives as (..., 2 N)."""
    mean, log_var = at_least_float32(parameters).chunk(2, dim=-1)
    return mean, log_var.clamp(-MAX_LOG_VAR, MAX_LOG_VAR)


def reparameterize(mean: Tensor, log_var: Tensor, noise: Tensor) -> Tensor:
    """Return the sample of a normal distribution for standard normal noise."""
    return mean + (log_var / 2).exp() * noise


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
