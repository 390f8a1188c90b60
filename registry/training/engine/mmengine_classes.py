"""Build classes from mmengine's registries, by registered names only and with clear errors."""

from collections.abc import Mapping
from typing import Any

from mmengine.registry import Registry

from registry.config.runner_keys import check_has_type
from registry.errors import ConfigError, did_you_mean, format_error, prefix_errors
from registry.typecheck import get_arguments


def registered_classes(registry: Registry) -> dict[str, Any]:
    """Return the classes of one of mmengine's registries by name."""
    registry.import_from_location()
    return dict(registry.module_dict)


def find_class(registry: Registry, node: Any, path: str) -> Any:
    """Return the class that a node names, and check the names of its arguments.

    This avoids ``registry.get``, which imports any dotted path, so a saved config could run code.

    Raises:
        ConfigError: the class or one of the arguments is unknown.
    """
    check_has_type(node, path)
    classes, name = registered_classes(registry), node["type"]
    if name not in classes:
        raise ConfigError(
            f"{path}: mmengine has no {registry.name} '{name}'.{did_you_mean(name, classes)}"
        )
    known = get_arguments(classes[name])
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
    with prefix_errors(f"{path}: {node['type']}", Exception, describe=format_error):
        return cls(*args, **{key: value for key, value in node.items() if key != "type"})
