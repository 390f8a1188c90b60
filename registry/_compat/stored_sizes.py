"""Resume a run whose release has worked out other sizes for its config than this one does."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from registry._compat.configs import translate_config
from registry.composition.misfit import get_node
from registry.config.swaps import NOTES_KEY, get_notes
from registry.errors import ConfigError

MESSAGE = "model: this run began with other sizes than are now worked out for it, and keeps them"
SIZE_NOTE = re.compile(r"(model[\w.]*) = .*, worked out from its neighbours")
DROPPED_NOTE = re.compile(r"(model[\w.]*): dropped (.*), unfit for ")
HEAD_NOTE = re.compile(r"(model[\w.]*): \S+ is put on ")
VARIABLES = ("num_landmarks", "image_size")  # from which sizes follow


def with_sizes_of_run(cfg: Mapping[str, Any], folder: Path) -> Mapping[str, Any]:
    """Return :func:`with_stored_sizes` for the run in a folder."""
    # check_resumable reports a config that cannot be read
    with suppress(OSError, ValueError, RecursionError):
        return with_stored_sizes(cfg, json.loads((folder / "config.json").read_text("utf-8")))
    return cfg


def with_stored_sizes(cfg: Mapping[str, Any], stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return ``cfg`` with a run's model if only what was worked out differs; else ``cfg``."""
    with suppress(ConfigError, TypeError, LookupError, AttributeError):
        stored = translate_config(stored)
        given = json.loads(json.dumps(cfg))
        if given["model"] == stored["model"] or any(
            given.get(k) != stored.get(k) for k in VARIABLES
        ):
            return cfg
        given, given_keys = _without_heads(given)
        former, former_keys = _without_heads(stored)
        for key in given_keys | former_keys | _find_dropped(cfg):
            path, _, name = key.rpartition(".")
            for each in (given, former):
                (get_node(each, path) or {}).pop(name, None)
        if given["model"] == former["model"]:
            return {**cfg, "model": stored["model"], NOTES_KEY: get_notes(stored)}
    return cfg


def _find_dropped(cfg: Mapping[str, Any]) -> set[str]:
    """Return the keys of the arguments that a new part has not inherited, as it once may have."""
    matches = filter(None, map(DROPPED_NOTE.match, get_notes(cfg)))
    return {f"{match[1]}.{name}" for match in matches for name in match[2].split(", ")}


def _without_heads(cfg: Mapping[str, Any]) -> tuple[dict[str, Any], set[str]]:
    """Return a copy of a config without inserted heads, and the keys that were worked out in it."""
    copy = json.loads(json.dumps(cfg))
    notes = get_notes(cfg)
    keys = {match[1] for note in notes if (match := SIZE_NOTE.match(note))}
    heads = [match[1] for note in notes if (match := HEAD_NOTE.match(note))]
    for path in sorted(heads, key=len, reverse=True):  # the innermost first
        parent, _, slot = path.rpartition(".")
        get_node(copy, parent)[slot] = get_node(copy, path)["encoder"]
        inner = f"{path}.encoder."
        kept = {key for key in keys if not key.startswith(f"{path}.")}
        keys = kept | {f"{path}.{k.removeprefix(inner)}" for k in keys if k.startswith(inner)}
    return copy, keys
