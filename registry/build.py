"""Build components from nested config dicts, children first; errors name the config path."""

import math
from collections.abc import Mapping, Sequence
from copy import deepcopy
from types import UnionType
from typing import Any, Literal, Union, get_args, get_origin

from registry.conditions import find_ineffective
from registry.errors import (
    ConfigError,
    InterfaceError,
    OptionError,
    did_you_mean,
    format_error,
    prefix_errors,
)
from registry.protocols import PROTOCOLS, get_role, required_methods
from registry.roles import ROLES, Role
from registry.signatures import read_signature
from registry.typecheck import (
    check_arguments,
    convert_sizes,
    get_constructor_hints,
    is_shipped,
    to_plain,
)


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
        ConfigError: unknown name, wrong role, unknown, missing or ineffective argument, failing
            constructor.
    """
    if is_setting(cfg, slot):
        return deepcopy(cfg)
    if isinstance(cfg, Mapping) and "type" in cfg:
        cfg = {**cfg, "type": registered_name(cfg["type"], path, slot)}
        cls = resolve(cfg["type"], path, slot)
        arguments = {key: value for key, value in cfg.items() if key != "type"}
        if is_shipped(cls):  # a user's class may want the path or the array itself
            slots = get_slots(cls)
            arguments = {
                key: value if key in slots else to_plain(value) for key, value in arguments.items()
            }
        check_arguments(cls, arguments, path, cfg["type"])
        for name, condition in find_ineffective(cls, arguments).items():
            raise ConfigError(
                f"{path}: {cfg['type']}: {name} has no effect without {condition}. Set that, or "
                f"leave {name} out."
            )
        arguments = convert_sizes(cls, arguments, path, cfg["type"])
        kwargs = {
            key: build(value, f"{path}.{key}", get_slot(cls, key))
            for key, value in arguments.items()
        }
        try:
            return cls(**kwargs)
        except KeyboardInterrupt, OptionError:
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


def is_component(node: Any) -> bool:
    """Return whether a node has a registered name, and is no setting like ``dict(type="BN")``."""
    if not isinstance(node, Mapping) or "type" not in node:
        return False
    name = node["type"]
    return (
        not isinstance(name, str)
        or "/" in name
        or any(name in role.module_dict for role in ROLES.values())
    )


def is_setting(node: Any, slot: Any) -> bool:
    """Return whether a third-party argument gets a node as it is, unbuilt; see :func:`get_slot`."""
    if slot is OpenSlot and isinstance(node, Mapping) and "type" in node:
        return not is_component(node) and not any(r.find(node["type"]) for r in ROLES.values())
    return slot is RawSlot


def build_model(cfg: Mapping[str, Any], *, to_fill: bool = False) -> Any:
    """Build the pipeline of a resolved config with newly initialised weights.

    Args:
        cfg: resolved config.
        to_fill: weights will be loaded afterwards, so components that start from pretrained
            weights (``fetches_weights``) are built without them.

    Raises:
        ConfigError: see :func:`build`; or its weights would take more than half the memory.
    """
    if to_fill:
        return build_to_fill(cfg["model"], "model", "pipelines")
    with _memory_limit():
        return build_initialized(cfg["model"], "model", "pipelines")


def build_to_fill(node: Any, path: str, slot: Any = None) -> Any:
    """Like :func:`build`, but without pretrained weights, and within half the memory."""
    with _memory_limit():
        return build(without_pretrained(node, path), path, slot)


def _memory_limit() -> Any:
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

    return MemoryLimit()


def build_initialized(cfg: Any, path: str, slot: Any) -> Any:
    """Like :func:`build`, and then apply ``init_cfg``; see :mod:`registry.initialization`."""
    from registry.initialization import LoadedTensors, init_weights  # imports torch

    with LoadedTensors() as loaded:
        built = build(cfg, path, slot)
    init_weights(built, path, loaded)
    return built


def _total_memory_bytes() -> int:
    """Return the size of this machine's physical memory."""
    import psutil

    return int(psutil.virtual_memory().total)


def without_pretrained(node: Any, path: str = "model") -> Any:
    """Return a copy of a config node whose components do not download pretrained weights."""
    if isinstance(node, Sequence) and not isinstance(node, str):
        return [without_pretrained(value, f"{path}[{i}]") for i, value in enumerate(node)]
    if not isinstance(node, Mapping):
        return node
    copy = {key: without_pretrained(value, f"{path}.{key}") for key, value in node.items()}
    if is_component(copy) and getattr(resolve(copy["type"], path), "fetches_weights", False):
        copy["weights"] = "random"
    return copy


class PlainSlot:
    """The slot of an argument that does not take a component."""


class OpenSlot:
    """The slot of a third-party argument: a registered component is built, other dicts are kept."""


class RawSlot:
    """The slot of a third-party argument that gets its dict unbuilt, such as ``norm_cfg``."""


def get_slot(cls: Any, argument: str) -> Any:
    """Return what an argument of a constructor accepts, as the ``slot`` of :func:`build`."""
    hint = get_constructor_hints(cls).get(argument)  # an ordinary class need not annotate its parts
    if protocols := _find_protocols(hint):
        return tuple(protocols)
    if is_shipped(cls):
        return PlainSlot
    candidates = [hint, *get_args(hint)] if get_origin(hint) in (Union, UnionType) else [hint]
    takes_dict = any(
        isinstance(kind := get_origin(item) or item, type)
        and issubclass(kind, Mapping)
        and get_args(item)[1:] in ((), (Any,))
        for item in candidates
    )
    return RawSlot if takes_dict or argument.endswith("_cfg") else OpenSlot


def get_slots(cls: Any) -> dict[str, tuple[type, ...]]:
    """Return the protocols that each argument of ``cls`` accepts, read from its annotation.

    ``Encoder | None``, ``Sequence[Transform]`` and ``Mapping[str, Loss]`` are understood.
    """
    slots = {key: tuple(_find_protocols(hint)) for key, hint in get_constructor_hints(cls).items()}
    return {key: protocols for key, protocols in slots.items() if protocols}


def _find_protocols(hint: Any) -> list[type]:
    if get_role(hint):
        return [hint]
    if get_origin(hint) is Literal:
        return []
    return [protocol for argument in get_args(hint) for protocol in _find_protocols(argument)]


def resolve(name: Any, path: str, slot: Any = None) -> Any:
    """Return the class registered as ``name``; only registered names are ever looked up.

    Args:
        name: ``role/name``, or the name of a class; see :func:`registered_name`.
        path: where it is in a config, for error messages.
        slot: as in :func:`build`.

    Raises:
        ConfigError: an unknown name, or not what ``slot`` accepts.
    """
    name, accepted = registered_name(name, path, slot), _accepted_roles(slot)
    role = find_role(name, path, slot)
    with prefix_errors(path, ConfigError):
        cls = role.get(name)
    protocols = [protocol for _, protocol in accepted if protocol is not None]
    mismatches = [protocol_mismatch(cls, protocol) for protocol in protocols]
    if protocols and all(mismatches):
        names = " or ".join(protocol.__name__ for protocol in protocols)
        mismatch = InterfaceError(f"{path}: '{name}' does not fit {names}: {mismatches[0]}.")
        mismatch.path = path
        raise mismatch
    return cls


def registered_name(name: Any, path: str, slot: Any = None) -> str:
    """Return the name under which a component is registered: ``encoders/unet`` for ``UNet``.

    A class that was registered without a name keeps that of the class.

    Raises:
        ConfigError: no role that ``slot`` accepts has such a class.
    """
    if slot is PlainSlot:
        raise ConfigError(
            f"{path}: this argument does not take a component. To take one, annotate it with a "
            "protocol from registry.protocols, as in 'encoder: Encoder'."
        )
    if isinstance(name, str) and "/" in name:
        return name
    return str(find_role(name, path, slot).find(name))


def find_role(name: Any, path: str, slot: Any = None) -> Role:
    """Return the registry that has a name, of those that ``slot`` accepts.

    Raises:
        ConfigError: it belongs to another role, to several or to none.
    """
    accepted = list(dict.fromkeys(role for role, _ in _accepted_roles(slot)))
    if not isinstance(name, str) or ("/" not in name and not name.isidentifier()):
        raise ConfigError(
            f"{path}: type {name!r} is not a registered name. Names look like "
            f"'{accepted[0] if accepted else 'encoders'}/...'; import paths are not accepted."
        )
    if "/" in name:
        owners = [name.partition("/")[0]]
        if owners[0] not in ROLES:
            hint = did_you_mean(owners[0], ROLES)
            raise ConfigError(f"{path}: unknown role '{owners[0]}' in '{name}'.{hint}")
    else:
        roles = [ROLES[role] for role in accepted or ROLES]
        # a user's class goes before a built-in one of the same name
        owners = [role.name for role in roles if name in role.module_dict]
        owners = owners or [role.name for role in roles if role.find(name)]
        owners = owners or [role.name for role in ROLES.values() if role.find(name)][:1]
        if not owners:
            hint = did_you_mean(name, [known for role in roles for known in role.class_names()])
            where = f"registry.{roles[0].name.upper()}" if accepted else "`registry`"
            advice = f" Register its class in {where}, and name its module in custom_imports."
            kind = roles[0].singular if accepted else "component"
            raise ConfigError(
                f"{path}: there is no {kind} '{name}'.{hint if 'Did you' in hint else advice}"
            )
        if len({ROLES[role].get(name) for role in owners}) > 1:
            raise ConfigError(
                f"{path}: '{name}' is one of {' and one of '.join(owners)}. Give its full name, "
                f"or register it under one, such as '{owners[0]}/mine/{name.lower()}'."
            )
    if accepted and owners[0] not in accepted:
        raise ConfigError(
            f"{path}: must be one of {' or '.join(accepted)}, but '{name}' is one of {owners[0]}."
        )
    return ROLES[owners[0]]


def _accepted_roles(slot: Any) -> list[tuple[str, Any]]:
    """Return the roles that a slot accepts, each with its protocol if it names one."""
    if slot in (None, OpenSlot):
        return []
    if isinstance(slot, str):
        return [(slot, protocol) for protocol in PROTOCOLS[slot]]
    protocols = slot if isinstance(slot, tuple) else (slot,)
    return [(str(get_role(protocol)), protocol) for protocol in protocols]


def protocol_mismatch(cls: Any, protocol: Any) -> str:
    """Describe how ``cls`` violates ``protocol``; return '' if it conforms.

    It must have the protocol's methods, with arguments of the same names in the same order; extra
    arguments need a default. Networks are called by position, so those of ``forward`` may have
    other names, unless these suggest another order or another protocol of the role. The names
    of positional-only arguments are free.
    """
    for name, method in required_methods(protocol).items():
        method_name = name
        if name == "__call__":
            from torch import nn  # not for readers, which need no torch

            if issubclass(cls, nn.Module):  # calling a network calls its forward
                method_name = "forward"
        implementation = getattr(cls, method_name, None)
        declared = list(read_signature(method).parameters.values())[1:]
        expected = [p.name for p in declared]
        expected_call = f"{method_name}({', '.join(expected)})"
        if implementation is None:
            return f"it has no {expected_call}"
        parameters = list(read_signature(implementation).parameters.values())[1:]
        takes_any = bool(parameters) and parameters[0].kind is parameters[0].VAR_POSITIONAL
        # nn.Module's own forward takes anything, and only raises
        if name == "__len__" or (takes_any and implementation.__name__ != "_forward_unimplemented"):
            continue
        actual = [p.name for p in parameters if p.kind is not p.VAR_KEYWORD]
        positional = [p for p in parameters[len(expected) :] if p.kind < p.VAR_POSITIONAL]
        extra_required = [p.name for p in positional if p.default is p.empty]
        matches = len(actual) >= len(expected) and all(
            p.kind is p.POSITIONAL_ONLY or p.name == own for p, own in zip(declared, actual)
        )
        if method_name == "forward" and len(actual) >= len(expected):
            role_methods = (
                required_methods(other)[name] for other in PROTOCOLS[str(get_role(protocol))]
            )
            reserved = {
                argument
                for role_method in role_methods
                for argument in read_signature(role_method).parameters
            }
            matches = all(a == b or a not in reserved for a, b in zip(actual, expected))
        if not matches or extra_required:
            return f"its {method_name}({', '.join(actual)}) must be {expected_call}"
    return ""


def _build_registered(
    cfg: dict[str, Any],
    default_args: Mapping[str, Any] | None = None,
    *,
    registry: Role,
    path: str | None = None,
) -> Any:
    cfg = {**default_args, **cfg} if default_args else cfg
    return build(cfg, path or registry.singular, registry.name)


for _role in ROLES.values():
    _role.build_func = _build_registered
