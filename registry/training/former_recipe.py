"""Resume runs of ``keypointgan_puppets`` that began before it had ``losses/frame_difference``.

Its critic, optimizer and schedule were different then, too.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from registry._compat.configs import translate_config
from registry.config.files import SHIPPED_CONFIG_DIR
from registry.config.loader import load_config

ADDED_LOSS = "frame_difference"


def has_added_loss(cfg: Mapping[str, Any]) -> bool:
    """Return whether a config has the loss that those runs lack."""
    return ADDED_LOSS in (cfg.get("losses") or {})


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
