"""Apply all options to a config, and remove what these and its children have made obsolete."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from copy import deepcopy
from pathlib import Path
from typing import Any

from registry import plugins
from registry.composition.inferences import add_inferences
from registry.config import init_from
from registry.config.class_names import with_registered_names
from registry.config.edits import Edit, drop_inherited_arguments, walk
from registry.config.files import move_custom_imports
from registry.config.options import apply_option, expand_key, order_options
from registry.config.runner_keys import RUNNER_KEYS, keep_later_settings, runner_settings
from registry.config.sections import is_recipe

IMPORT_KEYS = ("plugins", "custom_imports")
LOCATION_KEYS = ("type", "frame_dataset", "root", "annotations")  # say where a dataset's files are


def override(
    cfg: dict[str, Any], options: Mapping[str, Any], edits: list[Edit]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return a changed copy of a config, and its options under their full keys.

    Their edit is appended to ``edits``, which has those of the user's files.
    """
    written = {key: value for edit in edits for key, value in edit.written.items()}
    changed, options = apply_options(deepcopy(cfg), options)
    edits.append(Edit(cfg, dict(walk(options))))
    add_inferences(changed, drop_inherited_arguments(changed, edits))
    _drop_removed_parts(changed)
    # an option also replaces the initial weights that a child names
    for changes in (written | options, options):
        init_from.drop_replaced_encoder(changed, changes)
    _require_named_datasets(changed, options)
    return changed, options


def split_recipe_options(
    cfg: Mapping[str, Any], options: Mapping[str, Any]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return a config's own options, and those that a recipe with data passes to its parts."""
    keys = [key for key in options if key.startswith("train.") and key.split(".")[1] != "init"]
    passed = {key: options[key] for key in keys if is_recipe(cfg) and "data" in cfg}
    return {key: value for key, value in options.items() if key not in passed}, passed


def import_plugins(
    cfg: dict[str, Any], options: Mapping[str, Any], saved_dirs: Sequence[Path]
) -> None:
    """Import the modules that a config and its options name, and list them in its ``plugins``."""
    for key, value in options.items():
        if key.partition(".")[0] in IMPORT_KEYS:
            apply_option(
                cfg, key, [value] if key == "plugins" and isinstance(value, str) else value
            )
    move_custom_imports(cfg, saved_dirs)
    plugins.import_local(cfg.get("plugins", ()), saved_dirs)


def apply_options(
    cfg: dict[str, Any], options: Mapping[str, Any]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Apply the dotted options in order; return the config and all options under full keys."""
    expanded = order_options((expand_key(cfg, key), value) for key, value in options.items())
    applied = {}
    for key, value in expanded.items():
        section = key.partition(".")[0]
        if ("." in key or key in RUNNER_KEYS) and section not in ("origins", *IMPORT_KEYS):
            earlier = deepcopy(cfg)
            apply_option(cfg, key, value)
            named = key.split(".")[1:2] if section == "train" else []
            keep_later_settings(cfg, earlier, named)
            cfg = with_registered_names(json.loads(json.dumps(cfg)))
        applied[key] = value
    # a later optimizer that says nothing of these does not replace them
    optimizer = runner_settings(cfg).get("optim_wrapper", {}).get("optimizer")
    for key in ("betas", "weight_decay", "muon") if isinstance(optimizer, dict) else ():
        if applied.get(f"train.{key}") and key not in cfg["train"] and key not in optimizer:
            (cfg["train"] if key == "muon" else optimizer)[key] = applied[f"train.{key}"]
    return cfg, applied


def _drop_removed_parts(cfg: dict[str, Any]) -> None:
    """Remove the losses and metrics that a child or an option has set to None."""
    for parts in (cfg.get("losses"), cfg.get("evaluate", {}).get("metrics")):
        if isinstance(parts, dict):
            for name in [name for name, part in parts.items() if part is None]:
                del parts[name]


def _require_named_datasets(cfg: dict[str, Any], options: Mapping[str, Any]) -> None:
    """Make an optional dataset required if an option says where its files are."""
    optional = cfg.get("data", {}).get("optional")
    for key, value in options.items() if isinstance(optional, list) else ():
        words = key.split(".")
        is_location = len(words) == 2 or words[-1] in LOCATION_KEYS or "/" in str(value)
        if words[:2] in (["data", "fit"], ["data", "test"]) and is_location:
            cfg["data"]["optional"] = [name for name in cfg["data"]["optional"] if name != words[1]]
