"""Find the decoders that take their inputs at other sizes than their ports state.

A decoder around a replaceable part, or a user's subclass with other layers, cannot state its
strides. It may have learned to draw from the very maps that it is offered.
"""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor, nn

from registry.build import get_slots
from registry.contract import Appearance, map_tensors
from registry.typecheck import is_shipped

Inputs = tuple[Tensor, Appearance | None]  # the drawn pose, and the appearance


def may_have_own_strides(decoder_class: type) -> bool:
    """Return whether the strides of a decoder depend on more than the library's own layers."""
    return not is_shipped(decoder_class) or bool(get_slots(decoder_class))


def select_inputs(decoder: Any, conformed: Inputs, offered: Inputs, image: Tensor) -> Inputs:
    """Return the conformed inputs, unless a decoder draws the image's size only from the others.

    The decoder is tried once for each size of its inputs.
    """
    sizes = _get_sizes(offered)
    if sizes == _get_sizes(conformed):
        return conformed
    takes_offered = vars(decoder).setdefault("_takes_offered_sizes", {})
    if sizes not in takes_offered:
        takes_offered[sizes] = (
            may_have_own_strides(type(decoder))
            and not _draws_size_of(image, decoder, conformed)
            and _draws_size_of(image, decoder, offered)
        )
    return offered if takes_offered[sizes] else conformed


def _get_sizes(inputs: Inputs) -> tuple[tuple[int, ...], ...]:
    drawn, appearance = inputs
    maps = (drawn, None if appearance is None else appearance.image)
    return tuple(tuple(map(int, each.shape[2:])) for each in maps if each is not None)


def _draws_size_of(image: Tensor, decoder: nn.Module, inputs: Inputs) -> bool:
    """Run a decoder on one item, without a trace in its state or in the random numbers."""
    modes = {module: module.training for module in decoder.modules()}
    item = map_tensors(inputs, lambda tensor: tensor[:1])
    try:
        with torch.no_grad(), torch.random.fork_rng([image.device] if image.is_cuda else []):
            return bool(decoder.eval()(*item).shape[2:] == image.shape[2:])
    except (AssertionError, RuntimeError, ValueError):
        return False
    finally:
        torch.clear_autocast_cache()  # it now holds weights that were cast without gradients
        for module, mode in modes.items():
            module.training = mode
