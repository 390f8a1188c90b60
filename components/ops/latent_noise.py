"""Random numbers that decide between futures."""

from __future__ import annotations

import torch
from torch import Tensor


def kl_divergence(mean: Tensor, spread: Tensor, other_mean: Tensor, other_spread: Tensor) -> Tensor:
    """Return the Kullback-Leibler divergence of a normal distribution from another one.

    Args:
        mean, spread: of the first; ``spread`` is the logarithm of its variance.
        other_mean, other_spread: of the second.

    Shapes:
        (..., N) each -> (...), summed over independent numbers
    Source: svg sec 3
    """
    ratio = (spread - other_spread).exp()
    distance = (mean - other_mean).square() * (-other_spread).exp()
    return (ratio + distance - 1 - spread + other_spread).sum(dim=-1) / 2


def fixed_noise(count: int, shape: tuple[int, ...], like: Tensor) -> Tensor:
    """Return the noise of so many futures, the same in every call.

    Shapes:
        -> (count, *shape), standard normal
    """
    generator = torch.Generator().manual_seed(0)
    return torch.randn(count, *shape, generator=generator).to(like)
