"""Moving whole images by small kernels."""

from __future__ import annotations

from torch import Tensor
from torch.nn import functional as F


def apply_kernels(images: Tensor, kernels: Tensor) -> Tensor:
    """Filter every image with its own kernels, as in CDNA; borders are repeated.

    Shapes:
        images (B, C, H, W), kernels (B, N, k, k) with k odd -> (B, N, C, H, W)
    Source: savp sec 3
    """
    batch, count, side, _ = kernels.shape
    padded = F.pad(images, (side // 2,) * 4, mode="replicate").transpose(0, 1)  # (C, B, ...)
    moved = F.conv2d(padded, kernels.reshape(-1, 1, side, side), groups=batch)
    return moved.unflatten(1, (batch, count)).movedim(0, 2)
