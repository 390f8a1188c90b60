"""Copies between host and device; above all, uploads for which the host does not wait.

``Tensor.to``, ``new_tensor`` and indexing with a list return only once a GPU has finished all its
queued work, and the GPU then idles until the host has queued more.
"""

from collections.abc import Sequence
from typing import Any

import torch
from torch import Tensor
from torch.overrides import TorchFunctionMode


def upload(tensor: Tensor, to: Tensor | torch.device) -> Tensor:
    """Return ``tensor.to(to)``: on a device, or with the device and dtype of another tensor."""
    device = to.device if isinstance(to, Tensor) else torch.device(to)
    # CUDA has read pageable memory when the call returns; MPS may read it after it is freed
    return tensor.to(to, non_blocking=device.type == "cuda")


def constant(values: Any, like: Tensor) -> Tensor:
    """Return ``like.new_tensor(values)``.

    Example:
        >>> constant((1, 0), torch.zeros(3))
        tensor([1., 0.])
    """
    return _to_tensor(values, like.dtype, like.device)


def indices(values: Sequence[Any], like: Tensor) -> Tensor:
    """Return integers as a tensor that indexes ``like``, on its device."""
    return _to_tensor(values, torch.long, like.device)


def _to_tensor(values: Any, dtype: torch.dtype, device: torch.device) -> Tensor:
    if torch.compiler.is_compiling():  # a constant of the graph; an upload would split a CUDA graph
        return torch.as_tensor(values, dtype=dtype, device=device)
    return upload(torch.as_tensor(values, dtype=dtype), device)


class NonBlockingUploads(TorchFunctionMode):
    """A context that turns ``tensor.to(device)`` in another library's code into :func:`upload`."""

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        is_move = func is Tensor.to and len(args) == 2 and isinstance(args[1], torch.device)
        if is_move and not kwargs:
            return upload(*args)
        return func(*args, **(kwargs or {}))


def to_float64(tensor: Tensor) -> Tensor:
    """Return a tensor in float64, on the CPU if its device is MPS, which lacks that type."""
    return (tensor.cpu() if tensor.is_mps else tensor).double()
