"""Double precision on every device."""

from __future__ import annotations

from torch import Tensor


def to_float64(tensor: Tensor) -> Tensor:
    """Return a tensor in float64, on the CPU if its device is MPS, which lacks that type."""
    return (tensor.cpu() if tensor.is_mps else tensor).double()
