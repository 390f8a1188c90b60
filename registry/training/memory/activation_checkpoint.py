"""``train.checkpointing``: blocks keep only their inputs and run again in the backward pass."""

from collections.abc import Iterator
from contextlib import nullcontext
from types import MethodType
from typing import Any

import torch
from torch import nn
from torch.utils.checkpoint import checkpoint

# Layers with weights per block: smaller blocks store more inputs, larger ones more activations.
MAX_BLOCK_LAYERS = 9


def enable_checkpointing(network: nn.Module) -> None:
    """Make the blocks of a network recompute their activations.

    Outputs, gradients, buffers and the names in the state dict stay the same.
    """
    for block in iter_blocks(network):
        block.forward = MethodType(_checkpointed_forward, block)


def iter_blocks(network: nn.Module) -> Iterator[nn.Module]:
    """Yield the submodules to checkpoint.

    These are the largest submodules with at most ``MAX_BLOCK_LAYERS`` layers, and any larger ones
    that cannot be split into such blocks.
    """
    for child in network.children():
        layers = [
            module for module in child.modules() if isinstance(module, (nn.Conv2d, nn.Linear))
        ]
        if not layers or layers[0] is child:
            continue
        is_container = isinstance(child, (nn.ModuleList, nn.ModuleDict))
        inner_blocks = (
            list(iter_blocks(child)) if is_container or len(layers) > MAX_BLOCK_LAYERS else []
        )
        if inner_blocks or is_container:
            yield from inner_blocks
        else:
            yield child


def _checkpointed_forward(block: nn.Module, *args: Any, **kwargs: Any) -> Any:
    forward = MethodType(type(block).forward, block)
    if not torch.is_grad_enabled():
        return forward(*args, **kwargs)
    contexts = nullcontext(), _RestoreBlockState(block)
    return checkpoint(forward, *args, use_reentrant=False, context_fn=lambda: contexts, **kwargs)


class _RestoreBlockState:
    """Context that gives a block the parameters and buffers it had before its forward pass.

    Otherwise batch norm would count a batch twice, spectral norm would use other vectors, and a
    critic that was called with frozen weights would run with its own.
    """

    def __init__(self, block: nn.Module) -> None:
        self.slots: list[tuple[dict[str, Any], dict[str, Any]]] = []
        for layer in block.modules():
            buffers = {k: v.clone() for k, v in layer._buffers.items() if v is not None}
            self.slots += [(layer._parameters, dict(layer._parameters)), (layer._buffers, buffers)]

    def _swap(self, *_: Any) -> None:
        for current, saved in self.slots:
            for name in saved:
                current[name], saved[name] = saved[name], current[name]

    __enter__ = __exit__ = _swap
