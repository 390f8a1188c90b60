"""Dynamic filters: convolve each image with its own predicted kernels."""

from __future__ import annotations

from torch import Tensor
from torch.nn import functional as F


def apply_kernels(images: Tensor, kernels: Tensor) -> Tensor:
    """Filter every image with its own kernels, as in CDNA, with replicate padding.

    Shapes:
        images (B, C, H, W), kernels (B, N, k, k) with k odd -> (B, N, C, H, W)
    Source: savp sec 3
    """
    batch, num_kernels, kernel_size, _ = kernels.shape
    padded = F.pad(images, (kernel_size // 2,) * 4, mode="replicate").transpose(0, 1)  # (C, B, ...)
    filtered = F.conv2d(padded, kernels.reshape(-1, 1, kernel_size, kernel_size), groups=batch)
    return filtered.unflatten(1, (batch, num_kernels)).movedim(0, 2)
