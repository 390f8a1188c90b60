"""Build what is in mmengine's own registries, by registered names only and with clear errors."""

from __future__ import annotations

import inspect
from collections.abc import Collection, Mapping
from difflib import get_close_matches
from typing import Any

from mmengine.registry import Registry

from registry.config.runner_keys import check_has_type
from registry.errors import ConfigError, did_you_mean, format_error
from registry.findings import Finding, warn

MIN_TYPO_SIMILARITY = 0.87  # two hooks of mmpose and mmengine can have 0.84


class NoEffectError(ConfigError):
    """A hook or a scheduler, perhaps left over from another library, cannot work here."""


def unknown_name_error(text: str, name: str, known: Collection[str]) -> ConfigError:
    """Return a ConfigError for a misspelt name, and a NoEffectError for any other."""
    is_typo = get_close_matches(name, known, cutoff=MIN_TYPO_SIMILARITY)
    return (ConfigError if is_typo else NoEffectError)(
        f"{text} '{name}'.{did_you_mean(name, known)}"
    )


def warn_of_no_effect(error: NoEffectError) -> None:
    """Say that a hook or a scheduler is left out, as in a config that was copied from mmpose."""
    message = "{error} It is ignored."
    warn(Finding("ignored_key", message, error=error))


def registered_classes(registry: Registry) -> dict[str, Any]:
    """Return the classes of one of mmengine's registries by name."""
    registry.import_from_location()
    return dict(registry.module_dict)


def find_class(registry: Registry, node: Any, path: str) -> Any:
    """Return the class that a node names, and check the names of its arguments.

    ``registry.get`` would also import any dotted path, and so run code that a saved config names.

    Raises:
        ConfigError: the class or one of the arguments is unknown.
    """
    check_has_type(node, path)
    classes, name = registered_classes(registry), node["type"]
    if name not in classes:
        raise unknown_name_error(f"{path}: mmengine has no {registry.name}", name, classes)
    known = _keyword_names(classes[name])
    for key in node:
        if key != "type" and known is not None and key not in known:
            raise ConfigError(f"{path}: {name} has no argument '{key}'.{did_you_mean(key, known)}")
    return classes[name]


def build_class(registry: Registry, node: Mapping[str, Any], path: str, *args: Any) -> Any:
    """Call the class that a node names, with ``args`` before the node's arguments.

    Raises:
        ConfigError: see :func:`find_class`; or the constructor has failed.
    """
    cls = find_class(registry, node, path)
    try:
        return cls(*args, **{key: value for key, value in node.items() if key != "type"})
    except Exception as error:
        raise ConfigError(f"{path}: {node['type']}: {format_error(error)}") from error


def _keyword_names(cls: Any) -> set[str] | None:
    """Return a constructor's arguments, also those that it passes on; None if it takes any."""
    names: set[str] = set()
    for base in inspect.getmro(cls)[:-1] if inspect.isclass(cls) else ():
        if "__init__" in vars(base):
            parameters = list(inspect.signature(vars(base)["__init__"]).parameters.values())[1:]
            names |= {p.name for p in parameters if p.kind not in (p.VAR_POSITIONAL, p.VAR_KEYWORD)}
            if not any(p.kind is p.VAR_KEYWORD for p in parameters):
                return names
    return None
