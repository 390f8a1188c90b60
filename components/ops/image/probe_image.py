"""A fixed image on which a converted network is compared with its original."""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor
from torch.nn import functional as F

GRID_SIDES = (4, 11, 37)  # of the patterns that are added, from coarse to fine
GRID_WEIGHTS = (0.6, 0.25, 0.15)
TINT = 0.2  # the share of colour; many networks have seen only grey images


def make_probe_image(size: Sequence[int]) -> Tensor:
    """Return an image (1, 3, H, W) in [0, 1] with edges at several scales, on the CPU."""
    generator = torch.Generator().manual_seed(0)
    patterns = []
    for side, weight in zip(GRID_SIDES, GRID_WEIGHTS):
        cells = torch.rand(1, 3, side, side, generator=generator, device="cpu").float()
        cells = cells[:, :1].lerp(cells, TINT)
        patterns.append(weight * F.interpolate(cells, tuple(size)))
    return torch.stack(patterns).sum(dim=0)


def relative_error(found: Tensor, expected: Tensor) -> float:
    """Return the root mean square of the difference, in standard deviations of ``expected``."""
    return float((found - expected).square().mean().sqrt() / expected.std())
