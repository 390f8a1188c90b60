"""Up to 0.8.0, a variable that a program changed in a loaded config did not reach its uses."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from registry.config.loaded import get_load_record
from registry.config.loader import load_config

Config = Mapping[str, Any]


def without_ignored_variables(cfg: Config, stored: Config) -> Config:
    """Return ``cfg`` without the effect of each changed variable that had none on a run.

    For any other run, return ``cfg`` itself.

    Args:
        cfg, stored: resolved configs of the program and of the run.
    """
    record = get_load_record(cfg)
    if record is None:
        return cfg
    given = _as_json(cfg)
    edited = [name for name in record.edited if name in stored and stored[name] == given[name]]
    if not edited:
        return cfg
    options = {key: value for key, value in record.options.items() if key not in edited}
    options |= {key: value for key, value in record.first_options.items() if key in edited}
    changed = _as_json(load_config(record.file, record.options, data=record.data))
    unchanged = _as_json(load_config(record.file, options, data=record.data))
    former = _take_back(given, changed, unchanged, stored)
    return cfg if former == given else former


def _take_back(given: Any, changed: Any, unchanged: Any, stored: Any) -> Any:
    """Return a node with the run's value wherever only the variables make a difference."""
    nodes = (given, changed, unchanged, stored)
    if given == changed and stored == unchanged:
        return stored
    if all(isinstance(node, list) and len(node) == len(given) for node in nodes):
        return list(map(_take_back, *nodes))
    if not all(isinstance(node, dict) for node in nodes):
        return given
    shared = [key for key in given if all(key in node for node in nodes)]
    return given | {key: _take_back(*(node[key] for node in nodes)) for key in shared}


def _as_json(cfg: Config) -> Any:
    return json.loads(json.dumps(cfg))
