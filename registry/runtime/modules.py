"""Use a caller's module for inference, in whichever wrapper and mode it comes."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn.parallel import DataParallel, DistributedDataParallel


def unwrap_model[T](model: T) -> T:
    """Return the module within ``torch.compile`` and data parallelism; anything else as it is."""
    inner: Any = None
    if isinstance(model, (DataParallel, DistributedDataParallel)):
        inner = model.module
    elif isinstance(model, nn.Module):  # the compiler's class would take a second to import
        inner = model._modules.get("_orig_mod")
    return model if inner is None else unwrap_model(inner)


@contextmanager
def eval_mode(model: nn.Module) -> Iterator[None]:
    """Put a model in evaluation mode for a block, and then give each submodule its own mode back.

    A model that is wholly in evaluation mode is not touched, so threads may share it.
    """
    modes = [(module, module.training) for module in model.modules()]
    if not any(training for _, training in modes):
        yield
        return
    was_training = model.training
    model.eval()
    try:
        yield
    finally:
        model.train(was_training)  # an override may do more than set the flags
        for module, training in modes:
            module.training = training


def to_channels_last[Module: nn.Module](module: Module) -> Module:
    """Convert the 4D tensors of a module in place; ``Module.to`` would fail at a ``Conv3d``."""

    def convert(tensor: Tensor) -> Tensor:
        return tensor.to(memory_format=torch.channels_last) if tensor.ndim == 4 else tensor

    module._apply(convert)  # type: ignore[no-untyped-call]
    return module
