"""Let the methods of a loaded model predict and draw, whatever its mode and dtype."""

import inspect
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial, wraps
from itertools import chain, repeat
from typing import Any

import torch
from torch import nn

from registry.runtime.modules import eval_mode
from registry.signatures import read_signature
from registry.typecheck import is_shipped
from zoo.models.given_images import PICTURE_AXES, to_floats

INFERENCE_METHODS = (
    "find_subject",
    *("infer", "reconstruct", "compose", "edit", "animate", "transfer"),
    *("animator", "driver", "renderer", "read", "render", "forecast"),
    *("iter_forecast", "iter_predictions"),
)
HALF_DTYPES = (torch.float16, torch.bfloat16)


def autocast_to_weights(model: nn.Module) -> AbstractContextManager[Any]:
    """Return autocast if a model's weights are in half precision, and else an empty context.

    Coordinates and what is drawn from them stay in float32, so the next layer needs a cast.
    """
    parameter = next(model.parameters(), None)
    if parameter is None or parameter.dtype not in HALF_DTYPES:
        return nullcontext()
    return torch.autocast(parameter.device.type, parameter.dtype)


@contextmanager
def keep_modes(model: Any) -> Iterator[None]:
    """Let the inference methods that a model calls on itself leave its parts in their modes."""
    if model._keeps_modes or not _has_training_part(model):
        yield
        return
    model._keeps_modes = True
    try:
        yield
    finally:
        model._keeps_modes = False


def _has_training_part(model: nn.Module) -> bool:
    return any(part.training for part in model.modules())


def run_inference(model: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Call a function with a model in evaluation mode, except within :func:`keep_modes`."""
    with autocast_to_weights(model):
        if model._keeps_modes or not _has_training_part(model):
            return function(*args, **kwargs)
        with eval_mode(model):
            return function(*args, **kwargs)


def _run_method(model: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    """Like :func:`run_inference`, but a model in evaluation mode keeps the modes of its parts.

    Its user may have set one to training mode, to sample its dropout or to tune that part alone.
    """
    if model.training:
        return run_inference(model, function, *args, **kwargs)
    with autocast_to_weights(model), keep_modes(model):
        return function(*args, **kwargs)


def wrap_inference_methods(pipeline_class: type) -> dict[str, Any]:
    """Return a class's `INFERENCE_METHODS`, wrapped to evaluate a model that is in training mode.

    A user's own methods are left out, since they may serve the training under such a name.
    """
    methods = {
        name: inspect.getattr_static(pipeline_class, name, None) for name in INFERENCE_METHODS
    }
    return {
        name: _wrap(pipeline_class, name)
        for name, method in methods.items()
        if inspect.isfunction(method) and is_shipped(method)
    }


def _wrap(pipeline_class: type, name: str) -> Callable[..., Any]:
    names = list(read_signature(getattr(pipeline_class, name)).parameters)[1:]
    pictures = dict(zip(names, PICTURE_AXES.get(name, ())))

    @wraps(getattr(pipeline_class, name))
    def method(self: Any, *args: Any, **kwargs: Any) -> Any:
        def convert(key: str | None, value: Any) -> Any:
            is_given = key in pictures and value is not None
            return to_floats(self, value, pictures[str(key)]) if is_given else value

        args = tuple(map(convert, chain(names, repeat(None)), args))
        kwargs = {key: convert(key, value) for key, value in kwargs.items()}
        result = _run_method(self, getattr(pipeline_class, name), self, *args, **kwargs)
        # Some methods leave their work to a function or a generator that they return.
        if inspect.isfunction(result):
            return partial(_run_method, self, result)
        return _iterate(self, result) if inspect.isgenerator(result) else result

    return method


def _iterate(model: nn.Module, frames: Iterator[Any]) -> Iterator[Any]:
    while (frame := _run_method(model, next, frames, None)) is not None:
        yield frame
