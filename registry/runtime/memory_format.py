"""The memory format in which models are trained and run."""

from __future__ import annotations

from typing import TypeVar

import torch
from torch import Tensor, nn

Module = TypeVar("Module", bound=nn.Module)


def to_channels_last(module: Module) -> Module:
    """Convert the 4D tensors of a module in place; ``Module.to`` would fail at a ``Conv3d``."""

    def convert(tensor: Tensor) -> Tensor:
        return tensor.to(memory_format=torch.channels_last) if tensor.ndim == 4 else tensor

    module._apply(convert)  # type: ignore[no-untyped-call]
    return module
