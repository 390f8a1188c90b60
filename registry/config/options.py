"""Parse ``--cfg-options`` and apply dotted keys to a config; unknown keys are errors."""

from __future__ import annotations

import ast
from collections.abc import Mapping, Sequence
from typing import Any

from registry._compat import configs as compat
from registry.build import resolve
from registry.config.sections import SECTIONS
from registry.errors import ConfigError, did_you_mean
from registry.runtime import shell
from registry.typecheck import get_arguments


def parse_options(pairs: Sequence[str], of: str = "--cfg-options") -> dict[str, Any]:
    """Parse ``key=value`` pairs; values are Python literals, lists (``a,b``, ``a,``) or strings.

    Args:
        pairs: command-line arguments.
        of: the flag that they follow, for error messages.

    Example:
        >>> parse_options(["train.lr=1e-3", "model.encoder.type=encoders/stem", "train.amp=true"])
        {'train.lr': 0.001, 'model.encoder.type': 'encoders/stem', 'train.amp': True}

    Raises:
        ConfigError: a pair has no ``=``.
    """
    options = {}
    for pair in pairs:
        key, equals, text = pair.partition("=")
        if not equals:
            raise ConfigError(f"{of}: '{pair}' must have the form key=value.")
        options[key] = _parse_value(text)
    return options


def format_option(key: str, text: str) -> str:
    """Return the shell word that sets a key to a text, even one like a number or a list."""
    return shell.quote(f"{key}={text if _parse_value(text) == text else repr(text)}")


def _parse_value(text: str) -> Any:
    keywords = {"true": True, "false": False, "none": None}
    if text.lower() in keywords:
        return keywords[text.lower()]
    try:
        value = ast.literal_eval(text)
    except (ValueError, SyntaxError):
        parts = text.removesuffix(",").split(",")
        return [_parse_value(part) for part in parts] if "," in text else text
    return list(value) if isinstance(value, tuple) else value


def expand_key(cfg: Mapping[str, Any], key: str) -> str:
    """Return an option's full key, redirected to a nested ``frame_dataset`` if it belongs there."""
    key = compat.translate_key(cfg, key)
    section, _, rest = key.partition(".")
    name, _, argument = rest.partition(".")
    node = cfg.get("data", {}).get(name)
    if section != "data" or not isinstance(node, Mapping) or "type" not in node:
        return key
    inner, outer_keys = node.get("frame_dataset"), _known_keys(node, f"data.{name}")
    if (
        outer_keys is None
        or argument in outer_keys
        or not isinstance(inner, Mapping)
        or "type" not in inner
    ):
        return key
    argument = compat.translate_key(inner, argument)
    inner_keys = _known_keys(inner, f"data.{name}.frame_dataset")
    accepted = inner_keys is None or argument in inner_keys
    return f"data.{name}.frame_dataset.{argument}" if accepted else key


def apply_option(cfg: dict[str, Any], dotted_key: str, value: Any) -> None:
    """Set one dotted key in place; raise ConfigError if the config has no such key."""
    *parents, last = dotted_key.split(".")
    node: Any = cfg
    for depth, key in enumerate(parents):
        prefix = ".".join(parents[: depth + 1])
        if isinstance(node, list) and key.isdigit() and int(key) < len(node):
            node = node[int(key)]
        elif isinstance(node, dict) and isinstance(node.get(key), (dict, list)):
            node = node[key]
        else:
            candidates = node if isinstance(node, dict) else map(str, range(len(node)))
            raise ConfigError(
                f"--cfg-options: there is no key '{prefix}'.{did_you_mean(key, candidates)}"
            )
    parent_path = ".".join(parents)
    if isinstance(node, list):
        if not (last.isdigit() and int(last) < len(node)):
            raise ConfigError(
                f"--cfg-options: there is no entry '{dotted_key}'; "
                f"'{parent_path}' has {len(node)} entries."
            )
        node[int(last)] = value
        return
    known_keys = _known_keys(node, parent_path)
    adapted = compat.adapted_arguments(node.get("type"))
    if known_keys is not None and last not in known_keys | adapted:
        raise ConfigError(
            f"--cfg-options: there is no key '{dotted_key}'.{did_you_mean(last, known_keys)}"
        )
    if last == "type" and compat.component_name(value) != node["type"]:
        arguments = get_arguments(resolve(value, parent_path))
        stale = [k for k in node if k != "type" and arguments is not None and k not in arguments]
        if stale:
            raise ConfigError(
                f"--cfg-options: {parent_path}: '{stale[0]}' belongs to {node['type']}, "
                f"not to {value}. Replace the whole component: "
                f"\"{parent_path}={{'type': '{value}', ...}}\"."
            )
    node[last] = value


def _known_keys(node: Mapping[str, Any], path: str) -> set[str] | None:
    """Return the keys that an override may set in ``node``; None if its class accepts any."""
    if "type" in node:
        arguments = get_arguments(resolve(node["type"], path))
        return None if arguments is None else {"type", *arguments}
    if path in SECTIONS:
        return set(SECTIONS[path].__dataclass_fields__)
    return set(node)


def rescale_lr_schedule(train: dict[str, Any], original: Any) -> None:
    """Rescale the learning-rate schedule to the new number of iterations."""
    original_iterations = (original or {}).get("iterations")
    if isinstance(original_iterations, int) and original_iterations and train.get("lr_factors"):
        ratio = train["iterations"] / original_iterations
        train["lr_factors"] = [
            [round(step * ratio), factor] for step, factor in train["lr_factors"]
        ]
