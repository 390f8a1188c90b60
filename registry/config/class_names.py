"""Components that a config names by their class, as mmengine's configs do."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from registry.build import RawSlot, get_slot, registered_name, resolve
from registry.errors import ConfigError

# where a config has components -> their role
SECTION_ROLES = {
    "model": "pipelines",
    "losses": "losses",
    "data": {
        **dict.fromkeys(("train", "prior", "fit", "val", "test"), "datasets"),
        "transforms": "transforms",
    },
    "evaluate": {"metrics": "metrics"},
    "train": {"hooks": "hooks"},
}


def with_registered_names(node: Any, slot: Any = SECTION_ROLES) -> Any:
    """Return a config in which ``UNet`` has become ``encoders/unet``.

    Packages and checkpoints thus have one name for each of our components. Unknown names stay, and
    building reports them.
    """
    # looking at a slot imports its component, and so torch
    if slot is RawSlot or not _has_class_name(node):
        return node
    if isinstance(node, (list, tuple)):
        return [with_registered_names(value, slot) for value in node]
    if isinstance(slot, Mapping):
        return {k: with_registered_names(v, slot[k]) if k in slot else v for k, v in node.items()}
    if "type" not in node:
        return {key: with_registered_names(value, slot) for key, value in node.items()}
    with suppress(ConfigError):
        name = registered_name(node["type"], "", slot)
        cls = resolve(name, "", slot)
        parts = {k: with_registered_names(value, get_slot(cls, k)) for k, value in node.items()}
        return {**parts, "type": name}
    return node


def _has_class_name(node: Any) -> bool:
    if isinstance(node, Mapping):
        return "/" not in str(node.get("type", "/")) or any(map(_has_class_name, node.values()))
    return isinstance(node, (list, tuple)) and any(map(_has_class_name, node))
