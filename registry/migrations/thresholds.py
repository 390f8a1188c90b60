"""Give stored ``predict_thresholds`` today's form."""

from collections.abc import Mapping
from typing import Any

# Any value above 1 turned these off, up to 0.11.0. Today, None does.
OPTIONAL_SCORES = frozenset({"clear_keypoint_score", "clear_zoom_score"})


def migrate_thresholds(stored: Any) -> Any:
    """Return stored thresholds with today's names and values; what is malformed stays so."""
    if not isinstance(stored, Mapping):
        return stored
    return {name: None if _is_turned_off(name, value) else value for name, value in stored.items()}


def _is_turned_off(name: str, value: Any) -> bool:
    return name in OPTIONAL_SCORES and isinstance(value, int | float) and value > 1
