"""Assertions and tensor helpers shared by the component checks."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

import torch
from torch import Tensor

from registry.contract import map_tensors

# the steps that a check has passed so far
passed_steps: ContextVar[list[str]] = ContextVar("passed")


def require(condition: bool, message: str) -> None:
    """Raise AssertionError if ``condition`` is false, also under ``python -O``."""
    if not condition:
        raise AssertionError(f"{message}.")


@contextmanager
def check_step(name: str, step: str) -> Iterator[None]:
    """Record a step as passed, or turn its error into an AssertionError that names the step."""
    try:
        yield
        passed_steps.get().append(step)
    except AssertionError as error:
        message = str(error).removeprefix(f"{name}: ")
        raise AssertionError(f"{name}: {step}: {message}") from error
    except Exception as error:
        raise AssertionError(f"{name}: {step}: {type(error).__name__}: {error}") from error


def map_floats(obj: Any, function: Callable[[Tensor], Any]) -> Any:
    """Apply ``function`` to every floating-point tensor in contract objects, tuples and dicts."""
    return map_tensors(
        obj, lambda tensor: function(tensor) if tensor.is_floating_point() else tensor
    )


def float_tensors(obj: Any) -> list[Tensor]:
    """Return the tensors that :func:`map_floats` would change, in its order."""
    tensors: list[Tensor] = []

    def collect(tensor: Tensor) -> Tensor:
        tensors.append(tensor)
        return tensor

    map_floats(obj, collect)
    return tensors


def tensors_equal(first: Any, second: Any) -> bool:
    """Return whether the floating-point tensors in two containers are identical."""
    pairs = list(zip(float_tensors(first), float_tensors(second)))
    return len(pairs) == len(float_tensors(second)) and all(torch.equal(a, b) for a, b in pairs)
