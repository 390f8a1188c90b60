"""``train.checkpointing``: blocks keep only their inputs and run again in the backward pass."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import nullcontext
from types import MethodType
from typing import Any

import torch
from torch import nn
from torch.utils.checkpoint import checkpoint

BLOCK = 9  # layers with weights: smaller blocks keep more inputs, larger ones more activations


def enable_checkpointing(network: nn.Module) -> None:
    """Make the blocks of a network recompute their activations.

    Outputs, gradients, buffers and the names in the state dict stay the same.
    """
    for block in iter_blocks(network):
        block.forward = MethodType(_forward, block)


def iter_blocks(network: nn.Module) -> Iterator[nn.Module]:
    """Yield its largest parts with at most `BLOCK` layers, and longer ones without such parts."""
    for part in network.children():
        layers = [each for each in part.modules() if isinstance(each, (nn.Conv2d, nn.Linear))]
        if not layers or layers[0] is part:
            continue
        container = isinstance(part, (nn.ModuleList, nn.ModuleDict))
        inner = list(iter_blocks(part)) if container or len(layers) > BLOCK else []
        yield from inner if inner or container else [part]


def _forward(block: nn.Module, *args: Any, **kwargs: Any) -> Any:
    plain = MethodType(type(block).forward, block)
    if not torch.is_grad_enabled():
        return plain(*args, **kwargs)
    contexts = nullcontext(), _AsBefore(block)
    return checkpoint(plain, *args, use_reentrant=False, context_fn=lambda: contexts, **kwargs)


class _AsBefore:
    """Lends a block the parameters and buffers that it had before its first run.

    Otherwise batch norm would count a batch twice, spectral norm would use other vectors, and a
    critic that was called with frozen weights would run with its own.
    """

    def __init__(self, block: nn.Module) -> None:
        self.slots: list[tuple[dict[str, Any], dict[str, Any]]] = []
        for layer in block.modules():
            buffers = {k: v.clone() for k, v in layer._buffers.items() if v is not None}
            self.slots += [(layer._parameters, dict(layer._parameters)), (layer._buffers, buffers)]

    def _swap(self, *_: Any) -> None:
        for own, lent in self.slots:
            for name in lent:
                own[name], lent[name] = lent[name], own[name]

    __enter__ = __exit__ = _swap
