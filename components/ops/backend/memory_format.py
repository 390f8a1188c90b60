"""Memory format of feature maps: networks use channels_last, which some operations lose."""

import torch
from torch import Tensor

from components.ops.backend.tracing import is_traced


def match_memory_format(x: Tensor, like: Tensor) -> Tensor:
    """Return ``x`` (B, C, H, W) in channels_last if ``like``, maps or kernels, is in that format.

    A sum or a concatenation with maps of the other format would propagate it, and each later
    convolution would copy its input.
    """
    if is_traced() or like.is_contiguous() or like.stride(1) != 1:
        return x
    return x.contiguous(memory_format=torch.channels_last)
