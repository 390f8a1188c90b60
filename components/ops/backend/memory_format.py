"""The order of maps in memory. Networks run with channels last; some operations lose that."""

from __future__ import annotations

import torch
from torch import Tensor

from components.ops.backend.tracing import is_traced


def match_memory_format(x: Tensor, like: Tensor) -> Tensor:
    """Return maps (B, C, H, W) with channels last if ``like``, maps or kernels, has them so.

    A sum or a concatenation with maps of the other order would pass that on, and each later
    convolution would copy its input.
    """
    if is_traced() or like.is_contiguous() or like.stride(1) != 1:
        return x
    return x.contiguous(memory_format=torch.channels_last)
