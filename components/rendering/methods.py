"""Which methods for drawing, and which layers, a pipeline has."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from torch import nn

from registry.optional_methods import find_method

LAYER_NAMES = ("mask", "foreground", "background")
# method -> the number of arguments that it is called with
NUM_ARGUMENTS = {
    "animate": 2,
    "compose": 2,
    "driver": 3,
    "edit": 2,
    "find_subject": 2,
    "iter_forecast": 3,
    "render": 2,
    "renderer": 1,
    "retarget": 3,
}


def drawing_method(pipeline: Any, name: str) -> Any:
    """Return a method of `NUM_ARGUMENTS`; None if the pipeline lacks it or means another thing."""
    return find_method(pipeline, name, NUM_ARGUMENTS[name])


def own_method(pipeline: Any, name: str) -> Any:
    """Return a method that draws, unless the pipeline lacks it or inherits it from one of ours."""
    method = (
        drawing_method(pipeline, name) if name in NUM_ARGUMENTS else getattr(pipeline, name, None)
    )
    if not callable(method) or isinstance(method, nn.Module):
        return None
    is_bound = getattr(method, "__self__", None) is pipeline
    return None if is_bound and method.__module__.startswith("components.") else method


def compositor_layers(pipeline: Any) -> tuple[str, ...]:
    """Return the layers that the compositor of a pipeline gives."""
    compositor = getattr(pipeline, "compositor", None)
    if compositor is None:
        return ()
    fills = tuple(getattr(compositor, "fills", ("mask",)))
    return (*fills, "foreground", "background")


def finds_subject(pipeline: Any) -> bool:
    """Return whether a pipeline that draws looks for its subject in whole pictures by itself."""
    return all(drawing_method(pipeline, name) for name in ("find_subject", "retarget"))


def find_layer_names(pipeline: Any) -> tuple[str, ...]:
    """Return ``layer_names`` if these are layers of a picture, and else what 0.5.0 inferred."""
    names = getattr(pipeline, "layer_names", None)
    if isinstance(names, Collection) and (not len(names) or any(n in LAYER_NAMES for n in names)):
        return tuple(names)
    is_released = names is not None or _has_own_methods(pipeline)
    return compositor_layers(pipeline) if is_released else ()


def _has_own_methods(pipeline: Any) -> bool:
    return any(own_method(pipeline, name) for name in ("animator", "edit", "animate"))


def draws(pipeline: Any) -> bool:
    """Return whether a pipeline draws, in the way of any release."""
    return drawing_method(pipeline, "renderer") is not None or _has_own_methods(pipeline)
