"""Give stored ``predict_thresholds`` today's form."""

from collections.abc import Mapping
from typing import Any

from registry.thresholds import DELETED_THRESHOLDS, THRESHOLDS_KEY

# Any value above 1 turned these off, up to 0.11.0. Today, None does.
OPTIONAL_SCORES = frozenset({"clear_keypoint_score", "clear_zoom_score"})


def migrate_thresholds(stored: Any) -> Any:
    """Return stored thresholds with today's names and values; what is malformed stays so."""
    if not isinstance(stored, Mapping):
        return stored
    return {
        name: None if _is_turned_off(name, value) else value
        for name, value in stored.items()
        if name not in DELETED_THRESHOLDS
    }


def migrate_threshold_overrides(overrides: Mapping[str, Any]) -> dict[str, Any]:
    """Return the overrides that a package records of its run, with today's thresholds.

    Their keys are dotted, and may name one threshold, all of them, or a node that holds them.
    """
    migrated: dict[str, Any] = {}
    for key, value in overrides.items():
        parent, _, name = key.rpartition(".")
        if parent.rpartition(".")[2] == THRESHOLDS_KEY:
            if name not in DELETED_THRESHOLDS:
                migrated[key] = None if _is_turned_off(name, value) else value
        elif name == THRESHOLDS_KEY:
            migrated[key] = migrate_thresholds(value)
        elif isinstance(value, Mapping):
            migrated[key] = migrate_threshold_overrides(value)
        else:
            migrated[key] = value
    return migrated


def _is_turned_off(name: str, value: Any) -> bool:
    return name in OPTIONAL_SCORES and isinstance(value, int | float) and value > 1
