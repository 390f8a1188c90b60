"""Check config values against the annotations of config sections and component constructors.

A value is valid if it matches its argument's annotation and lies within ``LIMITS``.
"""

import os
from collections.abc import Mapping, Sequence
from dataclasses import is_dataclass
from functools import lru_cache
from inspect import Parameter
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin, get_type_hints

import numpy as np

from registry.errors import ConfigError, did_you_mean
from registry.image_size import RESIZE_ARGUMENTS, SIZE_ARGUMENTS, as_size, is_pair, require_square
from registry.limits import (
    MAX_COUNT,
    MAX_IMAGE_SIDE,
    MAX_ITEMS,
    MAX_LANDMARKS,
    MAX_LAYERS,
    MAX_WORKERS,
)
from registry.part_locations import is_shipped_module
from registry.protocols import get_role
from registry.signatures import read_signature

Part = Annotated[Mapping[str, Any], "component"]  # in a config: a dict with a type

MAX_NUMBER = 2**62  # of any number in a config: beyond it, seeds and indices overflow
MAX_NESTING = 50  # depth of nested dicts and lists
# Argument name -> (minimum, maximum). A component's count may also be 0 if that is its default.
LIMITS: dict[str, tuple[float, float]] = {
    "num_landmarks": (1, MAX_LANDMARKS),
    **dict.fromkeys(("width", "max_width", "in_channels"), (1, MAX_COUNT)),
    **dict.fromkeys(("out_channels", "hidden", "stem_width", "stride"), (1, MAX_COUNT)),
    **dict.fromkeys(("train_context", "length"), (1, MAX_COUNT)),
    **dict.fromkeys(("frames_per_clip", "micro_batches"), (1, MAX_COUNT)),
    **dict.fromkeys(("depth", "blocks"), (1, MAX_LAYERS)),
    **dict.fromkeys(("num_down_blocks", "down_widths", "scales", "group_blocks"), (0, 999)),
    "workers": (0, MAX_WORKERS),
    **dict.fromkeys(("iterations", "batch_size"), (1, MAX_NUMBER)),  # see sections.check_effort
    "total_batch_size": (1, MAX_NUMBER),
    **dict.fromkeys(("clips", "prior_size", "max_items", "fit_items"), (1, MAX_ITEMS)),
    **dict.fromkeys(("train_size", "views"), (1, MAX_ITEMS)),
    "betas": (0, 0.999999),
    **dict.fromkeys(("temperature", "variance"), (1e-6, MAX_NUMBER)),
    "ema": (0, 1),
    **dict.fromkeys(("image_size", "map_size", "input_size"), (1, MAX_IMAGE_SIDE)),
}
# Further maxima of the shipped components; in a user's class, these names may mean anything.
SHIPPED_MAXIMA = {
    **dict.fromkeys(("num_keypoints", "num_parts", "num_heatmaps", "num_maps"), MAX_LANDMARKS),
    **dict.fromkeys(("per_set", "masks", "core_maps"), MAX_LANDMARKS),
    **dict.fromkeys(("working_size", "prior_image_size", "margin"), MAX_IMAGE_SIDE),
    **dict.fromkeys(("padding", "patch", "patch_size", "cells"), MAX_IMAGE_SIDE),
    **dict.fromkeys(("layers", "levels", "stacks", "upsamplings", "attention_layers"), MAX_LAYERS),
    **dict.fromkeys(("widths", "background_widths", "background_down_widths"), MAX_COUNT),
    **dict.fromkeys(("mask_widths", "mask_down_widths", "posterior_width", "latent"), MAX_COUNT),
    **dict.fromkeys(("features", "feature_channels", "appearance_channels"), MAX_COUNT),
    **dict.fromkeys(("map_channels", "pose_channels", "condition_values", "num_heads"), MAX_COUNT),
    **dict.fromkeys(("context", "horizon", "steps", "delay", "updates"), MAX_COUNT),
    **dict.fromkeys(("samples", "history", "prior_image_history", "num_exemplars"), MAX_COUNT),
    **dict.fromkeys(("num_rotations", "tta_rotations", "rows", "columns"), MAX_COUNT),
    **dict.fromkeys(("iterations", "max_rounds"), MAX_COUNT),
    "windows": MAX_ITEMS,
}


def is_shipped(cls: Any) -> bool:
    """Return whether a class is part of this library, and so bound by its conventions."""
    return is_shipped_module(str(cls.__module__))


def get_constructor_hints(cls: Any) -> dict[str, Any]:
    """Return the constructor's annotations; empty if some name exists for type checkers only."""
    try:
        return dict(_evaluate_hints(cls.__init__))
    except NameError, TypeError, AttributeError, SyntaxError:
        return {}


@lru_cache(maxsize=1024)
def _evaluate_hints(function: Any) -> dict[str, Any]:
    return get_type_hints(function, include_extras=True)


def get_arguments(cls: Any) -> dict[str, Parameter] | None:
    """Return the keyword arguments of ``cls``; None if it accepts any (``**kwargs``)."""
    if getattr(cls.__init__, "__module__", "") == "torch.nn.modules.module":
        return {}  # nn.Module's own constructor has **kwargs, but refuses them
    parameters = read_signature(cls).parameters
    if any(p.kind is p.VAR_KEYWORD for p in parameters.values()):
        return None
    return {key: p for key, p in parameters.items() if p.kind is not p.VAR_POSITIONAL}


def check_arguments(cls: Any, arguments: Mapping[str, Any], path: str, name: str = "") -> None:
    """Check names and values of arguments against the signature of ``cls``; nothing is built.

    Args:
        cls: a component or, without a name, a section of the config.
        arguments: name -> value.
        path: where they are in the config.
        name: registered name of a component.

    Raises:
        ConfigError: an argument is unknown, a required one is missing, or a value has the wrong
            type or is out of range.
    """
    check_values(cls, arguments, path, name)
    parameters = get_arguments(cls)
    owner = name or f"the section '{path}'"
    missing = [
        k for k, p in (parameters or {}).items() if p.default is p.empty and k not in arguments
    ]
    if missing:
        raise ConfigError(f"{path}: {owner} needs {', '.join(repr(key) for key in missing)}.")


def check_values(cls: Any, arguments: Mapping[str, Any], path: str, name: str = "") -> None:
    """Do what :func:`check_arguments` does, but let required arguments be missing."""
    parameters, owner = get_arguments(cls), name or f"the section '{path}'"
    for key in arguments:
        if parameters is not None and key not in parameters:
            raise ConfigError(
                f"{path}: {owner} has no argument '{key}'.{did_you_mean(key, parameters)}"
            )
    arguments = convert_sizes(cls, arguments, path, name)
    for key, hint in get_constructor_hints(cls).items():
        if key not in arguments or (
            name and isinstance(arguments[key], Mapping) and "type" in arguments[key]
        ):
            continue  # a component is checked when it is built
        if name and not is_shipped(cls) and (arguments[key] is None or "/" not in name):
            continue  # the annotations of an ordinary class are often loose: `size: int = None`
        low, high = LIMITS.get(key, (-MAX_NUMBER if name else 0, MAX_NUMBER))
        if not is_shipped(cls):  # its depth may be that of a ResNet-101
            high = max(high, MAX_COUNT)
        elif name and key not in getattr(cls, "schedule_arguments", ()):  # they grow with a run
            high = SHIPPED_MAXIMA.get(key, high)
        if name and low == 1 and read_signature(cls).parameters[key].default == 0:
            low = 0
        argument_path = f"{path}.{key}" if path else key
        check_type(arguments[key], hint, argument_path, f" of {name}" if name else "", (low, high))


def convert_sizes(cls: Any, arguments: Mapping[str, Any], path: str, name: str) -> dict[str, Any]:
    """Return the arguments, with each (height, width) in the form that its annotation asks for.

    Raises:
        ConfigError: the two differ, and the component takes one side only.
    """
    converted = dict(arguments)
    if "/" not in name:  # the annotations of an ordinary class are often loose
        return converted
    for key in (*SIZE_ARGUMENTS, *RESIZE_ARGUMENTS):
        if not is_pair(arguments.get(key)):
            continue
        if takes_side_only(cls, key):
            converted[key] = require_square(arguments[key], f"{path}: {name}")
        elif is_shipped(cls):
            converted[key] = as_size(arguments[key])
    return converted


def takes_side_only(cls: Any, key: str) -> bool:
    """Return whether a size is annotated as one integer, and so describes a square."""
    return get_constructor_hints(cls).get(key) in (int, int | None)


def check_type(value: Any, hint: Any, path: str, owner: str, limits: tuple[float, float]) -> None:
    """Check a value recursively against an annotation.

    Args:
        value: a config value, or a component that is already built.
        hint: the annotation.
        path: where the value is in the config.
        owner: the component that has the argument, for messages: `` of encoders/unet``.
        limits: smallest and largest number.

    Raises:
        ConfigError: it has another type, or is a number out of range.
    """

    def check_item(value: Any, hint: Any, key: str) -> None:
        check_type(value, hint, path + key, owner, limits)

    origin, type_args = get_origin(hint) or hint, get_args(hint)
    low, high = limits
    if origin in (Union, UnionType):
        errors = []
        for item in type_args:
            try:
                return check_item(value, item, "")
            except ConfigError as error:
                if _matches_outer_type(value, item):
                    errors.append(error)
        if len(errors) == 1:  # only one alternative has the right outer type
            raise errors[0]
    elif not _matches_outer_type(value, hint):
        pass
    elif (section := _section_class(hint)) is not None:
        return check_arguments(section, value, path)
    elif origin is Mapping:
        for key, item in value.items():
            check_item(item, type_args[1] if type_args else Any, f".{key}")
        return None
    elif origin is tuple and type_args[-1:] not in ((), (...,)):
        if len(value) == len(type_args):
            for i, item in enumerate(value):
                check_item(item, type_args[i], f"[{i}]")
            return None
    elif origin in (Sequence, tuple, list):
        for i, item in enumerate(value):
            check_item(item, type_args[0] if type_args else Any, f"[{i}]")
        return None
    elif origin not in (int, float) or low <= value <= high:
        return None
    else:
        bound = f"at least {low}" if value < low else f"at most {high}"
        detail = f" of {bound}, not {_short_repr(value)}."
        raise ConfigError(f"{path}{owner} must be {_describe_type(hint)}{detail}")
    minimum = f" of at least {low}" if low in (0, 1) else ""
    descriptions = (_describe_type(item) + minimum * (item is int) for item in _alternatives(hint))
    expected = " or ".join(dict.fromkeys(descriptions))
    literals = (item for item in _alternatives(hint) if get_origin(item) is Literal)
    choices = [str(value) for item in literals for value in get_args(item)]
    suggestion = did_you_mean(value, choices) if isinstance(value, str) and choices else ""
    if "Did you mean" not in suggestion:  # the choices are already listed
        suggestion = ""
    raise ConfigError(f"{path}{owner} must be {expected}, not {_short_repr(value)}.{suggestion}")


def _matches_outer_type(value: Any, hint: Any) -> bool:
    """Return whether a value has the type of an annotation, ignoring its items."""
    origin = get_origin(hint) or hint
    if origin is Mapping or _section_class(hint):
        return isinstance(value, Mapping)
    if origin is Annotated or get_role(origin):
        return "type" in value if isinstance(value, Mapping) else not _is_json_type(value)
    if origin is Literal:
        return any(value == choice and type(value) is type(choice) for choice in get_args(hint))
    if origin in (Sequence, tuple, list):
        return isinstance(value, (list, tuple))
    if origin in (int, float):
        types = (int, float) if origin is float else int
        return isinstance(value, types) and not isinstance(value, bool) and value == value
    if origin in (bool, str, NoneType):
        return isinstance(value, origin)
    return True  # any other annotation is left to the constructor


def _section_class(hint: Any) -> Any:
    """Return the dataclass that describes a section, also ``Annotated[..., dataclass]``."""
    candidate = hint.__metadata__[0] if get_origin(hint) is Annotated else hint
    return candidate if is_dataclass(candidate) else None


def _is_json_type(value: Any) -> bool:
    return value is None or isinstance(value, (bool, int, float, str, list, tuple))


def _alternatives(hint: Any) -> list[Any]:
    return list(get_args(hint)) if get_origin(hint) in (Union, UnionType) else [hint]


def _describe_type(hint: Any) -> str:
    """Describe an annotation in words, for error messages."""
    origin, type_args = get_origin(hint) or hint, get_args(hint)
    if origin is Mapping or _section_class(hint):
        return "a dict"
    if origin is Annotated or get_role(origin):
        role = get_role(origin)
        example = f" such as '{role}/...'" if role else ""
        return f"a component, a dict with a 'type'{example}"
    if origin is Literal:
        return f"{'one of ' if len(type_args) > 1 else ''}{', '.join(map(repr, type_args))}"
    if origin is tuple and type_args[-1:] != (...,):
        return f"a list of {len(type_args)}"
    scalar_names = {int: "an integer", float: "a number", bool: "true or false", str: "a string"}
    return {**scalar_names, NoneType: "none"}.get(origin, "a list")


def _short_repr(value: Any) -> str:
    try:
        text = repr(value)
    except Exception:  # integers of thousands of digits
        return f"this {type(value).__name__}"
    return text if len(text) <= 80 else f"{text[:77]}..."


def to_plain(node: Any, depth: int = 0) -> Any:
    """Return a config with strings for its paths, and Python's numbers and lists for arrays.

    Example:
        >>> to_plain({"seed": np.int64(2), "widths": np.array([8, 4]), "lr": np.float32(0.1)})
        {'seed': 2, 'widths': [8, 4], 'lr': 0.1}
    """
    if depth > MAX_NESTING or isinstance(node, type):  # check_json_types reports these
        return node
    if isinstance(node, Mapping):
        return {key: to_plain(value, depth + 1) for key, value in node.items()}
    if type(node) in (list, tuple):  # a named tuple has another constructor
        return type(node)(to_plain(value, depth + 1) for value in node)
    if isinstance(node, os.PathLike):
        return os.fspath(node)
    if isinstance(node, np.floating):
        return float(str(node))  # the number that was written, without float32's rounding error
    if isinstance(node, range):
        return list(node)
    if isinstance(node, np.ndarray) and node.dtype in (np.float16, np.float32):
        return to_plain(list(node) if node.ndim else node[()], depth + 1)
    return node.tolist() if hasattr(node, "tolist") else node


def check_json_types(node: Any, path: str = "", depth: int = 0) -> None:
    """Check that a config holds only what JSON can: finite numbers, strings, lists, dicts, none.

    Raises:
        ConfigError: something else is in it, or it is too deep.
    """
    if depth > MAX_NESTING:
        raise ConfigError(f"{path[:60]}...: more than {MAX_NESTING} dicts and lists in each other.")
    if isinstance(node, Mapping):
        for key, value in node.items():
            if not isinstance(key, str):
                owner = path or "the config"
                raise ConfigError(f"{owner}: the key {_short_repr(key)} must be a string.")
            check_json_types(value, f"{path}.{key}" if path else key, depth + 1)
    elif isinstance(node, (list, tuple)):
        for i, value in enumerate(node):
            check_json_types(value, f"{path}[{i}]", depth + 1)
    elif isinstance(node, (int, float)) and not -MAX_NUMBER <= node <= MAX_NUMBER:  # NaN too
        raise ConfigError(f"{path} must be a number from -2**62 to 2**62, not {_short_repr(node)}.")
    elif isinstance(node, str):
        try:
            node.encode()
        except UnicodeEncodeError:
            raise ConfigError(f"{path}: {_short_repr(node)} is not valid Unicode.") from None
    elif not _is_json_type(node):
        raise ConfigError(f"{path} must not be a {type(node).__name__}: JSON cannot hold it.")
