"""Choose the precision in which frozen networks run, and make copies of them that run in it.

A network takes part through the method ``in_precision`` of :class:`registry.protocols.Network`.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, TypeVar

import torch
from torch import nn

from registry._compat.members import call_optional, find_method
from registry.runtime.device import fast_bfloat16
from registry.runtime.int8 import has_int8_kernels
from registry.runtime.progress import write_line

Module = TypeVar("Module", bound=nn.Module)

AUTO = "auto"
EXACT = "float32"
INT8 = "int8"
BFLOAT16 = "bfloat16"
LOWER_PRECISIONS = (INT8, BFLOAT16)
PRECISION_KEY = "precision"  # in checkpoints and records; without it, they are exact

_requested: ContextVar[str] = ContextVar("precision", default=AUTO)


@contextmanager
def use_precision(name: str) -> Iterator[None]:
    """Set the precision of frozen networks for the work that this thread begins within the block.

    It applies to ``zoo.predict``, ``zoo.fit`` and training. The methods of a loaded model always
    compute in float32.

    Args:
        name: ``float32``, ``int8``, ``bfloat16``, or ``auto`` for the fastest one of the device. A
            device that lacks a precision computes in float32, and a line on stderr says so.

    Raises:
        ValueError: there is no such precision.

    Example:
        ``with zoo.use_precision("float32"): tracks = zoo.predict("named-person-v2", "clip.mp4")``
    """
    names = (AUTO, EXACT, *LOWER_PRECISIONS)
    if name not in names:
        raise ValueError(f"there is no precision {name!r}. Give one of {', '.join(names)}.")
    token = _requested.set(name)
    try:
        yield
    finally:
        _requested.reset(token)


def requested_precision() -> str:
    """Return the name of the enclosing :func:`use_precision`, or ``auto``."""
    return _requested.get()


def select_precision(device: torch.device, begun: str | None = None) -> str:
    """Return the precision of a backbone, which is the first of :func:`list_precisions`."""
    return list_precisions(device, begun)[0]


def list_precisions(device: torch.device, begun: str | None = None) -> tuple[str, ...]:
    """Return the precisions that some work on a device may use, the best one first.

    Args:
        device: on which the networks run.
        begun: the precision in which that work began, if it is resumed. It takes precedence.
    """
    requested = _requested.get()
    name = begun or requested
    if name == AUTO:
        return tuple(each for each in _by_speed() if _supports(device, each))
    if not _supports(device, name):
        write_line(f"this device cannot compute in {name}, so frozen networks run in {EXACT}.")
        return (EXACT,)
    if requested not in (AUTO, name):
        write_line(f"this work began in {name} and ends in it. For {requested}, use a new folder.")
    return (name,)


def _by_speed() -> tuple[str, ...]:
    """Return the precisions that can be faster than float32 on this machine, and then that one."""
    if torch.cpu._is_amx_tile_supported():  # quantizing would take longer than it saves
        return BFLOAT16, INT8, EXACT
    return INT8, BFLOAT16, EXACT


def _supports(device: torch.device, name: str) -> bool:
    if name == INT8:
        return device.type == "cpu" and has_int8_kernels()
    if name == BFLOAT16:
        return fast_bfloat16(str(device), backward=False)
    return name == EXACT


def convert_network(network: nn.Module, precision: str) -> nn.Module | None:
    """Return the copy that a network in evaluation mode offers for a lower precision, or None."""
    if precision == EXACT or network.training or not find_method(network, "in_precision", 1):
        return None
    if any(parameter.dtype != torch.float32 for parameter in network.parameters()):
        return None
    converted = call_optional(network, "in_precision", "precision", precision)
    return converted if isinstance(converted, nn.Module) else None


def replace_modules(model: Module, replace: Callable[[nn.Module], nn.Module | None]) -> Module:
    """Return a copy of a model with some other modules; it shares all the rest.

    Args:
        model: is not changed. It is returned itself if nothing is replaced.
        replace: returns the replacement of a module, or None to go on with its children.
    """
    replacement: Any = replace(model)
    if replacement is not None:
        return replacement  # type: ignore[no-any-return]
    children = {
        name: None if child is None else replace_modules(child, replace)
        for name, child in model._modules.items()
    }
    if all(children[name] is child for name, child in model._modules.items()):
        return model
    clone = copy.copy(model)
    clone._modules = children
    return clone


def with_forward(module: Module, forward: Callable[..., Any]) -> Module:
    """Return a copy of a module that calls ``forward``; it keeps the attributes and state dict."""
    clone = copy.copy(module)
    vars(clone)["forward"] = forward
    return clone
