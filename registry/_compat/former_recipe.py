"""Resume runs that began with an earlier version of a shipped config.

Some had a random VGG in their loss. ``keypointgan_puppets`` lacked ``losses/frame_difference``, and
had another critic, optimizer and schedule.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from registry._compat.configs import former_losses, translate_config, with_stored_losses
from registry.config.files import SHIPPED_CONFIG_DIR
from registry.config.loader import load_config
from registry.io import checkpoint

ADDED_LOSS = "frame_difference"


def config_to_resume(
    cfg: Mapping[str, Any], file: Path, say: Callable[[str], None]
) -> Mapping[str, Any]:
    """Return the config with which a checkpoint continues, and say so if that is not ``cfg``."""
    if former_losses(cfg):
        restore, message = (
            with_stored_losses,
            "losses: this run began with a random VGG, and keeps it",
        )
    elif ADDED_LOSS in (cfg.get("losses") or {}):
        restore = with_stored_recipe
        message = "this run began with an earlier version of its config, and keeps those settings"
    else:  # other checkpoints, which may be large, are not read twice
        return cfg
    state, former = checkpoint.load(file), cfg
    # check_resumable reports a config that cannot be read
    with suppress(TypeError, ValueError, LookupError, AttributeError, RecursionError):
        former = restore(cfg, json.loads(state["config"]))
    if former is not cfg:
        say(message)
    return former


def with_stored_recipe(cfg: Mapping[str, Any], stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return ``cfg`` with the values of such a run wherever no option has changed the config.

    For any other run or config, return ``cfg`` itself.

    Args:
        cfg, stored: resolved configs of the command and of its checkpoint.
    """
    stored = translate_config(stored)
    shipped = load_config(SHIPPED_CONFIG_DIR / "keypointgan_puppets.py")
    same_parts = stored["model"].keys() == cfg["model"].keys() == shipped["model"].keys()
    same_losses = stored["losses"].keys() == cfg["losses"].keys() - {ADDED_LOSS}
    if not (same_parts and same_losses):
        return cfg
    keys = ("critic_width", "model", "losses", "train")
    return {**cfg, **{key: _merge(cfg[key], shipped[key], stored[key]) for key in keys}}


def _merge(given: Any, default: Any, stored: Any) -> Any:
    """Return ``stored`` with the changes that lead from ``default`` to ``given``."""
    if not all(isinstance(node, Mapping) for node in (given, default, stored)):
        return stored if given == default else given
    changed = [key for key in given if key not in default or given[key] != default[key]]
    return {**stored, **{k: _merge(given[k], default.get(k), stored.get(k)) for k in changed}}
