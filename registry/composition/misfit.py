"""The error for two parts that cannot fit."""

from collections.abc import Mapping
from typing import Any

from registry.build import find_role, is_component
from registry.errors import ConfigError


class MisfitError(ConfigError):
    """One part cannot take what another one gives.

    Args:
        cfg: the config that has both.
        reader, giver: their dotted keys.
        reason: without a full stop.
        is_stated: it follows from what the parts state; otherwise the reader has merely failed.
        is_silent: the model would run nevertheless, and learn wrongly.
    """

    def __init__(
        self,
        cfg: Mapping[str, Any],
        reader: str,
        giver: str,
        reason: str,
        *,
        is_stated: bool = True,
        is_silent: bool = False,
    ) -> None:
        reader_name = get_node(cfg, reader)["type"]
        giver_name = get_node(cfg, giver)["type"]
        role = find_role(giver_name, giver).singular.capitalize()
        super().__init__(
            f"{reader}: '{reader_name}' does not fit {role} '{giver_name}' ({giver}): {reason}."
        )
        self.reader = reader
        self.giver = giver
        self.is_stated = is_stated
        self.is_silent = is_silent


def get_node(cfg: Any, path: str, default: Any = None) -> Any:
    """Return the value at a dotted key, which may index lists; ``default`` if there is none."""
    for key in path.split("."):
        if isinstance(cfg, (list, tuple)):
            cfg = {str(index): item for index, item in enumerate(cfg)}
        cfg = cfg.get(key, default) if isinstance(cfg, Mapping) else default
    return cfg


def find_parts(node: Any, path: str = "model") -> dict[str, Any]:
    """Return a component and all those within it, by their dotted keys."""
    if not is_component(node):
        return {}
    parts = {path: node}
    for key, value in node.items():
        parts |= find_parts(value, f"{path}.{key}")
    return parts
