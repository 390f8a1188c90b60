"""The weights of a run before its first step, which are scored as the baseline ``start``.

A checkpoint holds only the tensors that training has changed, so no frozen part is stored twice.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

import torch
from torch import Tensor, nn

from registry.io.checkpoint import START_KEY, model_weights

Weights = Mapping[str, Tensor]


def copy_start(pipeline: nn.Module) -> Weights | None:
    """Return a copy of a pipeline's weights on the CPU, or None if some have no values yet.

    Frozen ones are included, since a hook may unfreeze them.
    """
    weights = pipeline.state_dict()
    if any(not torch.is_tensor(v) or nn.parameter.is_lazy(v) for v in weights.values()):
        return None
    return {name: value.to("cpu", copy=True) for name, value in weights.items()}


def find_changed(start: Weights, weights: Weights) -> dict[str, Tensor]:
    """Return the tensors of ``start`` that differ from those of ``weights``."""
    return {
        name: value
        for name, value in start.items()
        if name not in weights or not are_equal(value, weights[name])
    }


def are_equal(first: Tensor, second: Tensor) -> bool:
    """Return ``torch.equal`` of tensors on any devices, which may be sparse."""
    return torch.equal(first.cpu().to_dense(), second.cpu().to_dense())


def fits_weights(pipeline: nn.Module, weights: Weights) -> bool:
    """Return whether weights fit a pipeline, whose buffers may have grown in training."""
    shapes = {name: getattr(value, "shape", None) for name, value in pipeline.state_dict().items()}
    return shapes == {name: value.shape for name, value in weights.items()}


@contextmanager
def use_weights(pipeline: nn.Module, weights: Weights) -> Iterator[None]:
    """Give a pipeline other weights within the block, without building it a second time.

    They must have the names and the shapes of its own; see :func:`fits_weights`.
    """
    tensors = pipeline.state_dict()
    own = {name: tensors[name].clone() for name in find_changed(weights, tensors)}
    try:
        for name in own:
            tensors[name].copy_(weights[name])
        yield
    finally:
        for name, value in own.items():
            tensors[name].copy_(value)


def with_start(state: dict[str, Any], start: Weights | None) -> dict[str, Any]:
    """Return the content of a checkpoint with the start of its run, if that is known."""
    if start is None:
        return state
    return state | {START_KEY: find_changed(start, model_weights(state))}


def read_start(state: Mapping[str, Any]) -> Weights | None:
    """Return all weights from which a checkpoint's run started, or None if it lacks them."""
    if state.get(START_KEY) is None:
        return None
    return {**model_weights(state), **state[START_KEY]}
