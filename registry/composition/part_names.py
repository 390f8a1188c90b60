"""Name the part of a config that holds a module or a parameter, or in which an error arose."""

from collections.abc import Mapping
from traceback import walk_tb
from typing import Any

from registry.build import is_component
from registry.composition.misfit import get_node


def describe_owner(cfg: Mapping[str, Any], path: str) -> str:
    """Describe the innermost component of a config that holds a module or a parameter."""
    while path:
        if description := describe_component(cfg, path):
            return description
        path = path.rpartition(".")[0]
    return "the model"


def find_failing_component(
    error: BaseException, components: Mapping[str, Any], cfg: Mapping[str, Any]
) -> str:
    """Describe the innermost component of the config in the traceback of an error."""
    paths = {id(part): path for path, part in components.items()}
    description = "the training step"
    for frame, _ in walk_tb(error.__traceback__):
        instance = frame.f_locals.get("self")
        path = paths.get(id(instance), "")
        if instance is not None and path and (name := describe_component(cfg, path)):
            description = name
    return description


def describe_component(cfg: Any, path: str) -> str | None:
    """Return ``model.encoder (encoders/unet)`` for a module's path; None if not in the config."""
    key = path.replace("pipeline", "model", 1)
    node = get_node(cfg, key)
    return f"{key} ({node['type']})" if is_component(node) else None
