"""Fill the unknown parts of an image from the known ones."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F


def push_pull(image: Tensor, known: Tensor) -> Tensor:
    """Return an image whose holes continue the colours around them, smoothly.

    It averages the known pixels over ever larger squares (Gortler et al., 1996). An image without
    any known pixel becomes black.

    Shapes:
        (B, C, H, W), (B, 1, H, W) from 0 in a hole to 1 -> (B, C, H, W)

    Example:
        >>> push_pull(torch.tensor([[[[0.5, 9.0, 9.0]]]]), torch.tensor([[[[1.0, 0.0, 0.0]]]]))
        tensor([[[[0.5000, 0.5000, 0.5000]]]])
    """
    if max(image.shape[-2:]) == 1:
        return image * (known > 0)
    sums, share = (F.avg_pool2d(each, 2, ceil_mode=True) for each in (image * known, known))
    coarse = push_pull(sums / share.clamp_min(1e-6), (2 * share).clamp_max(1))
    return torch.lerp(F.interpolate(coarse, image.shape[-2:], mode="bilinear"), image, known)
