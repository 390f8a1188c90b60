"""What follows for a config when it learns from the user's own frames."""

import os
from collections.abc import Mapping, Sequence
from typing import Any

from registry.build import resolve
from registry.config.edits import Edit, walk
from registry.framing import unwrap_node
from registry.signatures import find_method

LOCATION_KEYS = ("type", "frame_dataset", "root", "annotations")  # say where a dataset's files are
ROTATION_VARIABLE = "rotation"
ANY_ROTATION_DEG = 180  # to either side


def names_location(written: Mapping[str, Any], split: str) -> bool:
    """Return whether some dotted keys and their values say where ``data.<split>`` has its files."""
    for key, value in written.items():
        words = key.split(".")
        is_path = not isinstance(value, (Mapping, list, tuple)) and "/" in str(value)
        if words[:2] == ["data", split] and (words[-1] in LOCATION_KEYS or is_path):
            return True
    return False


def unset_inherited_labels(cfg: dict[str, Any], edits: Sequence[Edit]) -> None:
    """Set the ``root`` of optional datasets to None, in place, if it was meant for other frames.

    A config's ``data/labelled`` belongs to its ``data/video``. Once a child or an option has moved
    the training set, that folder may show any other subject, so it counts only if it is named too.

    Args:
        cfg: with all edits applied.
        edits: those of the user's files, the bases first, and then that of the options.
    """
    moves = [index for index, edit in enumerate(edits) if _moves_training_set(edit)]
    data = cfg.get("data", {})
    if not moves or not isinstance(data.get("optional"), list):
        return
    for split in data["optional"]:
        is_named = any(names_location(edit.written, split) for edit in edits[moves[-1] :])
        node = unwrap_node(data.get(split))
        if not is_named and isinstance(node, dict) and "root" in node:
            node["root"] = None


def _moves_training_set(edit: Edit) -> bool:
    before = dict(walk(edit.before))
    return any(
        os.path.abspath(str(root)) != os.path.abspath(str(before.get(key)))
        for key, root in edit.written.items()
        if key.startswith("data.train.") and key.endswith(".root")
    )


def needs_any_rotation(cfg: Mapping[str, Any]) -> bool:
    """Return whether a config's ``rotation`` is too small, as its subject is seen from above.

    A dataset can tell by the static method ``is_seen_from_above(root)``.
    """
    rotation = cfg.get(ROTATION_VARIABLE)
    node = unwrap_node(cfg.get("data", {}).get("train"))
    if not isinstance(rotation, (int, float)) or rotation >= ANY_ROTATION_DEG:
        return False
    if not (isinstance(node.get("root"), str) and "type" in node):
        return False
    ask = find_method(resolve(node["type"], "data.train"), "is_seen_from_above")
    return bool(ask and ask(node["root"]))
