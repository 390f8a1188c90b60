"""Parse ``--cfg-options`` and apply dotted keys to a config; unknown keys are errors."""

from collections.abc import Iterable, Mapping, Sequence
from copy import deepcopy
from difflib import get_close_matches
from typing import Any

from mmengine.config import Config

from registry.build import PlainSlot, find_role, get_slot, is_component, resolve
from registry.composition.misfit import get_node
from registry.config.option_values import parse_value
from registry.config.runner_keys import RUNNER_KEYS, UNSUPPORTED_KEYS, unsupported_key_error
from registry.config.sections import SECTION_NAMES, SECTIONS
from registry.errors import ConfigError, UnknownKeyError, did_you_mean
from registry.runtime import shell
from registry.typecheck import get_arguments

# An option may add these top-level keys, and anything in them; they are checked as a whole.
OPEN_KEYS = (*RUNNER_KEYS, "custom_imports", "plugins")
DELETE_KEY = "_delete_"
NAMED_PARTS = ("losses", "evaluate.metrics")  # dicts of components under names of the user's choice


def parse_options(pairs: Sequence[str], of: str = "--cfg-options") -> dict[str, Any]:
    """Parse ``key=value`` pairs; values are Python literals, lists (``a,b``, ``[a]``) or strings.

    Args:
        pairs: command-line arguments. A repeated key has the place and the value of its last pair.
        of: the flag that they follow, for error messages.

    Example:
        >>> parse_options(["train.lr=1e-3", "model.encoder.type=encoders/stem", "train.amp=true"])
        {'train.lr': 0.001, 'model.encoder.type': 'encoders/stem', 'train.amp': True}

    Raises:
        ConfigError: a pair has no ``=``, or the brackets of a list do not match.
    """
    options: dict[str, Any] = {}
    for pair in pairs:
        key, equals, text = pair.partition("=")
        if not equals:
            raise ConfigError(f"{of}: '{pair}' must have the form key=value.")
        options.pop(key, None)
        try:
            options[key] = parse_value(text)
        except (ValueError, RecursionError) as error:
            raise ConfigError(
                f"{of}: '{pair}' is no list, as {error}. Close them, or write a text in quotes: "
                f"{format_option(key, text)}"
            ) from None
    return options


def format_option(key: str, text: str) -> str:
    """Return the shell word that sets a key to a text, even one like a number or a list."""
    is_plain = "," not in text and parse_value(text) == text
    return shell.quote(f"{key}={text if is_plain else repr(text)}")


def select_variables(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options that replace what a file assigns."""
    return {k: v for k, v in options.items() if "." not in k and k not in OPEN_KEYS}


def order_options(options: Iterable[tuple[str, Any]]) -> dict[str, Any]:
    """Return the options that count, in the order in which they apply.

    A later option replaces the earlier ones for the same key and for what lies in it. With
    ``KEY._delete_=True``, the options within KEY are a dict that replaces it, as in mmengine.

    Example:
        >>> order_options([("train.lr", 1), ("a.b", 2), ("train", {}), ("a._delete_", True)])
        {'train': {}, 'a': {'b': 2}}
    """
    ordered: dict[str, Any] = {}
    for key, value in options:
        ordered = {k: v for k, v in ordered.items() if not f"{k}.".startswith(f"{key}.")}
        ordered[key] = value
    for mark in sorted((k for k in ordered if k.endswith(f".{DELETE_KEY}")), key=len, reverse=True):
        if ordered.pop(mark):
            key = mark.removesuffix(f".{DELETE_KEY}")
            inner = [k for k in ordered if k.startswith(f"{key}.")]
            node = Config(ordered.pop(key) if isinstance(ordered.get(key), dict) else {})
            node.merge_from_dict({k.removeprefix(f"{key}."): ordered.pop(k) for k in inner})
            ordered[key] = node.to_dict()
    return ordered


def expand_key(cfg: Mapping[str, Any], key: str) -> str:
    """Return an option's full key, in a ``frame_dataset`` or an ``image_pipeline`` that has it."""
    section, _, rest = key.partition(".")
    name, _, argument = rest.partition(".")
    model = cfg.get("model") or {}
    if section == "model" and name not in model and name in (model.get("image_pipeline") or ()):
        return f"model.image_pipeline.{rest}"
    node = cfg.get("data", {}).get(name)
    if section != "data" or not isinstance(node, Mapping) or "type" not in node:
        return key
    return _redirect(node, f"data.{name}", argument) or key


def _redirect(node: Mapping[str, Any], path: str, argument: str) -> str | None:
    """Return the key of an argument in the first dataset within ``node`` that has it, if any."""
    inner, outer_keys = node.get("frame_dataset"), _known_keys(node, path)
    if (
        outer_keys is None
        or argument in outer_keys
        or not isinstance(inner, Mapping)
        or "type" not in inner
    ):
        return None
    path += ".frame_dataset"
    inner_keys = _known_keys(inner, path)
    if inner_keys is None or argument in inner_keys:
        return f"{path}.{argument}"
    return _redirect(inner, path, argument)


def apply_option(cfg: dict[str, Any], dotted_key: str, value: Any) -> None:
    """Set one dotted key in place; ``SLOT.type`` begins a new part in a slot that is empty.

    Raises:
        UnknownKeyError: the config has no such key.
        ConfigError: the key is not supported, or a new ``type`` is unknown.
    """
    *parents, last = dotted_key.split(".")
    section = dotted_key.partition(".")[0]
    if section in UNSUPPORTED_KEYS and section not in cfg:
        raise unsupported_key_error(section)
    if (part := dotted_key.removeprefix("train.init.")) != dotted_key:  # a part's name has dots too
        init = cfg.get("train", {}).get("init")
        earlier = init if isinstance(init, Mapping) else {}
        return apply_option(cfg, "train.init", {**earlier, part: value})
    if ".".join(parents[:-1]) in NAMED_PARTS and last == "type":
        named = cfg.get("losses") if section == "losses" else cfg.get(section, {}).get("metrics")
        if parents[-1] not in (named or {}):  # losses.NAME.type=... begins a new one
            return apply_option(cfg, ".".join(parents), {"type": value})
    if last == "type" and (slot := _find_empty_slot(cfg, parents)):
        if isinstance(slot, tuple):  # a third party's argument may also take settings with a type
            resolve(value, ".".join(parents), slot)  # reports a misspelt name, or another role
        return apply_option(cfg, ".".join(parents), {"type": value})
    adds_part = ".".join(parents) in NAMED_PARTS and isinstance(value, Mapping) and "type" in value
    is_open = section in OPEN_KEYS or adds_part
    node: Any = cfg
    for depth, key in enumerate(parents):
        prefix = ".".join(parents[: depth + 1])
        if is_open and isinstance(node, dict) and node.get(key) is None:
            node[key] = {}
        if isinstance(node, list) and key.isdigit() and int(key) < len(node):
            node = node[int(key)]
        elif isinstance(node, dict) and isinstance(node.get(key), (dict, list)):
            node = node[key]
        else:
            candidates = [*node] if isinstance(node, dict) else [*map(str, range(len(node)))]
            candidates += OPEN_KEYS if node is cfg and get_close_matches(key, OPEN_KEYS) else ()
            raise UnknownKeyError(
                f"--cfg-options: there is no key '{prefix}'.{did_you_mean(key, candidates)}"
            )
    parent_path = ".".join(parents)
    if isinstance(node, list):
        if not (last.isdigit() and int(last) < len(node)):
            raise UnknownKeyError(
                f"--cfg-options: there is no entry '{dotted_key}'; "
                f"'{parent_path}' has {len(node)} entries."
            )
        node[int(last)] = deepcopy(value)
        return
    if is_open:
        node[last] = deepcopy(value)
        return
    known_keys = _known_keys(node, parent_path)
    if known_keys is not None and last not in known_keys:
        raise UnknownKeyError(
            f"--cfg-options: there is no key '{dotted_key}'.{did_you_mean(last, known_keys)}"
        )
    if last == "type" and is_component(node) and value != node["type"]:
        role = None if "/" in str(value) else find_role(node["type"], parent_path).name
        resolve(value, parent_path, role)  # reports a misspelt name
    node[last] = deepcopy(value)


def _find_empty_slot(cfg: Mapping[str, Any], keys: Sequence[str]) -> Any:
    """Return what a component's argument accepts, if it can take a part and has none; else None."""
    path = ".".join(keys[:-1])
    owner = get_node(cfg, path)
    if not is_component(owner) or owner.get(keys[-1]) is not None:
        return None
    cls = resolve(owner["type"], path)
    arguments = get_arguments(cls)
    if arguments is not None and keys[-1] not in arguments:
        return None
    slot = get_slot(cls, keys[-1])
    return None if slot is PlainSlot else slot


def _known_keys(node: Mapping[str, Any], path: str) -> set[str] | None:
    """Return the keys that an override may set in ``node``; None if its class accepts any."""
    if is_component(node):
        arguments = get_arguments(resolve(node["type"], path))
        return None if arguments is None else {"type", *arguments}
    if "type" in node:  # the settings of a third-party class, or a name that building reports
        return None
    if path in SECTIONS:
        return set(SECTIONS[path].__dataclass_fields__)
    return set(node)


def options_between(
    old: Mapping[str, Any], new: Mapping[str, Any], path: str = ""
) -> dict[str, Any]:
    """Return the options that turn one config into another, each as deep as it can be.

    Example:
        >>> options_between({"train": {"lr": 1, "seed": 0}}, {"train": {"lr": 2, "seed": 0}})
        {'train.lr': 2}
    """
    options: dict[str, Any] = {}
    for key, value in new.items():
        previous: Any = old.get(key)
        if key in old and previous == value:
            continue
        is_edit = (
            isinstance(value, Mapping)
            and isinstance(previous, Mapping)
            and previous.get("type") == value.get("type")
            and previous.keys() <= value.keys()
            and (previous.keys() == value.keys() or "type" in value or not path)
            and (path or key in SECTION_NAMES)
        )
        options |= (
            options_between(previous, value, f"{path}{key}.") if is_edit else {path + key: value}
        )
    return options
