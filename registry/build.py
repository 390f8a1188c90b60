"""Build components from nested config dicts, children first; errors name the config path."""

from __future__ import annotations

import inspect
import math
import os
from collections.abc import Mapping, Sequence
from typing import Any, Literal, get_args, get_origin

from registry._compat.configs import component_name, translate_component
from registry._compat.import_paths import keep_old_names
from registry._compat.signatures import accepts_old_names
from registry.errors import ConfigError, did_you_mean, format_error
from registry.roles import ROLES, Role
from registry.typecheck import check_arguments, get_constructor_hints


@accepts_old_names
def build(cfg: Any, path: str = "model", slot: Any = None) -> Any:
    """Build what a config node describes.

    A dict with a ``type`` becomes an object of that registered class: its other entries are built
    first and passed by keyword. Other dicts, lists and tuples are built entry by entry. Everything
    else is returned unchanged.

    Args:
        cfg: a config node: dict, list, number, string ...
        path: where the node is in the config, for error messages.
        slot: what is expected there: the name of a role, a protocol of :mod:`registry.protocols`,
            or the annotation of an argument; None allows anything.

    Raises:
        ConfigError: unknown name, wrong role, unknown or missing argument, failing constructor.
    """
    if isinstance(cfg, Mapping) and "type" in cfg:
        slot = _current_slot(cfg["type"], slot)
        try:
            cfg = translate_component(cfg)
        except ConfigError as error:
            raise ConfigError(f"{path}: {error}") from error
        cls = resolve(cfg["type"], path, slot)
        arguments = {key: value for key, value in cfg.items() if key != "type"}
        check_arguments(cls, arguments, path, cfg["type"])
        slots = get_slots(cls)
        kwargs = {
            key: build(value, f"{path}.{key}", slots.get(key, PlainSlot))
            for key, value in arguments.items()
        }
        try:
            return cls(**kwargs)
        except KeyboardInterrupt:
            raise
        except BaseException as error:  # a plugin's constructor may even call exit()
            message = format_error(error)
            prefix, separator, detail = message.partition(f"{cfg['type']}: ")
            # the message may already name the component
            detail = (
                detail if separator and prefix in ("", f"{type(error).__name__}: ") else message
            )
            raise ConfigError(f"{path}: {cfg['type']}: {detail}") from error
    if isinstance(cfg, Mapping):
        return {key: build(value, f"{path}.{key}", slot) for key, value in cfg.items()}
    if isinstance(cfg, (list, tuple)):
        return type(cfg)(build(value, f"{path}[{i}]", slot) for i, value in enumerate(cfg))
    return cfg


def build_model(cfg: Mapping[str, Any], *, to_fill: bool = False) -> Any:
    """Build the pipeline of a resolved config with newly initialised weights.

    Args:
        cfg: resolved config.
        to_fill: weights will be loaded afterwards, so components that start from pretrained
            weights (``fetches_weights``) are built without them.

    Raises:
        ConfigError: see :func:`build`; or its weights would take more than half the memory.
    """
    from torch.overrides import TorchFunctionMode  # a dispatch mode imports torch.compile: 2 s

    class MemoryLimit(TorchFunctionMode):
        """Raises before too much is allocated, since the system would kill the process."""

        remaining_elements = _total_memory_bytes() // 8  # half the memory, in float32

        def __torch_function__(
            self, func: Any, types: Any, args: Any = (), kwargs: Any = None
        ) -> Any:
            sizes = args[0] if args and isinstance(args[0], (list, tuple)) else args
            if sizes and all(isinstance(size, int) for size in sizes):  # allocates a tensor
                self.remaining_elements -= math.prod(sizes)
            if self.remaining_elements < 0:
                raise ConfigError("its weights take more than half the memory. Make it smaller")
            return func(*args, **(kwargs or {}))

    with MemoryLimit():
        return build(
            without_pretrained(cfg["model"]) if to_fill else cfg["model"], "model", "pipelines"
        )


def _total_memory_bytes() -> int:
    """Return the size of this machine's physical memory."""
    try:
        return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    except (AttributeError, ValueError, OSError):  # no sysconf on Windows
        return 2**36


def without_pretrained(node: Any, path: str = "model") -> Any:
    """Return a copy of a config node whose components do not download pretrained weights."""
    if isinstance(node, Sequence) and not isinstance(node, str):
        return [without_pretrained(value, f"{path}[{i}]") for i, value in enumerate(node)]
    if not isinstance(node, Mapping):
        return node
    node = translate_component(node) if "type" in node else node
    copy = {key: without_pretrained(value, f"{path}.{key}") for key, value in node.items()}
    if "type" in copy and getattr(resolve(copy["type"], path), "fetches_weights", False):
        copy["weights"] = "random"
    return copy


class PlainSlot:
    """The slot of an argument that does not take a component."""


def get_slots(cls: Any) -> dict[str, tuple[type, ...]]:
    """Return the protocols that each argument of ``cls`` accepts, read from its annotation.

    ``Encoder | None``, ``Sequence[Transform]`` and ``Mapping[str, Loss]`` are understood.
    """
    slots = {key: tuple(_find_protocols(hint)) for key, hint in get_constructor_hints(cls).items()}
    return {key: protocols for key, protocols in slots.items() if protocols}


def _find_protocols(hint: Any) -> list[type]:
    from registry.protocols import get_role

    if get_role(hint):
        return [hint]
    if get_origin(hint) is Literal:
        return []
    return [protocol for argument in get_args(hint) for protocol in _find_protocols(argument)]


@accepts_old_names
def resolve(name: Any, path: str, slot: Any = None) -> Any:
    """Return the class registered as ``name``; only registered names are ever looked up.

    Args:
        name: ``role/name``.
        path: where it is in a config, for error messages.
        slot: as in :func:`build`.

    Raises:
        ConfigError: not a ``role/name`` string, an unknown name, or not what ``slot`` accepts.
    """
    if slot is PlainSlot:
        raise ConfigError(
            f"{path}: this argument does not take a component. To take one, annotate it with a "
            "protocol from registry.protocols, as in 'encoder: Encoder'."
        )
    accepted, name = _accepted_roles(_current_slot(name, slot)), component_name(name)
    if not isinstance(name, str) or "/" not in name:
        raise ConfigError(
            f"{path}: type {name!r} is not a registered name. Names look like "
            f"'{accepted[0][0] if accepted else 'encoders'}/...'; import paths are not accepted."
        )
    prefix = name.split("/")[0]
    if prefix not in ROLES:
        raise ConfigError(
            f"{path}: unknown role '{prefix}' in '{name}'.{did_you_mean(prefix, ROLES)}"
        )
    roles = list(dict.fromkeys(role for role, _ in accepted))
    if roles and prefix not in roles:
        raise ConfigError(
            f"{path}: must be one of {' or '.join(roles)}, but '{name}' is one of {prefix}."
        )
    try:
        cls = ROLES[prefix].get(name)
    except ConfigError as error:
        raise ConfigError(f"{path}: {error}") from error
    protocols = [protocol for _, protocol in accepted if protocol is not None]
    mismatches = [protocol_mismatch(cls, protocol) for protocol in protocols]
    if protocols and all(mismatches):
        names = " or ".join(protocol.__name__ for protocol in protocols)
        raise ConfigError(f"{path}: '{name}' does not fit {names}: {mismatches[0]}.")
    return cls


def _current_slot(name: Any, slot: Any) -> Any:
    """Return the slot, or the component's current role if it has moved out of the role named."""
    if isinstance(slot, str) and isinstance(name, str) and name.startswith(f"{slot}/"):
        return component_name(name).partition("/")[0]
    return slot


def _accepted_roles(slot: Any) -> list[tuple[str, Any]]:
    """Return the roles that a slot accepts, each with its protocol if it names one."""
    if slot is None:
        return []
    from registry.protocols import PROTOCOLS, get_role

    if isinstance(slot, str):
        return [(slot, protocol) for protocol in PROTOCOLS[slot]]
    protocols = slot if isinstance(slot, tuple) else (slot,)
    return [(str(get_role(protocol)), protocol) for protocol in protocols]


def protocol_mismatch(cls: Any, protocol: Any) -> str:
    """Describe how ``cls`` violates ``protocol``; return '' if it conforms.

    It must have the protocol's methods, with arguments of the same names in the same order; extra
    arguments need a default. Networks are called by position, so those of ``forward`` may have
    other names, unless these suggest another order or another protocol of the role.
    """
    from registry.protocols import PROTOCOLS, get_role, required_methods

    for name, method in required_methods(protocol).items():
        method_name = name
        if name == "__call__":
            from torch import nn  # not for readers, which need no torch

            if issubclass(cls, nn.Module):  # calling a network calls its forward
                method_name = "forward"
        implementation = getattr(cls, method_name, None)
        expected = list(inspect.signature(method).parameters)[1:]
        expected_call = f"{method_name}({', '.join(expected)})"
        if implementation is None:
            return f"it has no {expected_call}"
        if name == "__len__":
            continue
        parameters = list(inspect.signature(implementation).parameters.values())[1:]
        actual = [p.name for p in parameters if p.kind is not p.VAR_KEYWORD]
        positional = [p for p in parameters[len(expected) :] if p.kind < p.VAR_POSITIONAL]
        extra_required = [p.name for p in positional if p.default is p.empty]
        matches = actual[: len(expected)] == expected
        if method_name == "forward" and len(actual) >= len(expected):
            role_methods = (
                required_methods(other)[name] for other in PROTOCOLS[str(get_role(protocol))]
            )
            reserved = {
                argument
                for role_method in role_methods
                for argument in inspect.signature(role_method).parameters
            }
            matches = all(a == b or a not in reserved for a, b in zip(actual, expected))
        if not matches or extra_required:
            return f"its {method_name}({', '.join(actual)}) must be {expected_call}"
    return ""


def _build_registered(cfg: dict[str, Any], *, registry: Role, path: str | None = None) -> Any:
    return build(cfg, path or registry.singular, registry.name)


for _role in ROLES.values():
    _role.build_func = _build_registered

keep_old_names(__name__)
