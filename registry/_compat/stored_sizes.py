"""Resume a run whose release has worked out other sizes for its config than this one does."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from registry._compat.old_records import read_inferences
from registry.composition.inferences import INFERRED_KEY, NOTES_KEY, get_notes
from registry.composition.misfit import get_node

VARIABLES = ("num_landmarks", "image_size")  # from which sizes follow
SECTIONS = ("model", "losses", "data")


def with_stored_sizes(cfg: Mapping[str, Any], stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return ``cfg`` with each section of a run that differs only in what was worked out."""
    if any(json.dumps(cfg.get(key)) != json.dumps(stored.get(key)) for key in VARIABLES):
        return cfg
    given, given_keys = _without_heads(cfg)
    former, former_keys = _without_heads(stored)
    newly_inherited = find_arguments(cfg, "inherited") & find_arguments(stored, "dropped")
    for key in given_keys | former_keys | find_arguments(cfg, "dropped") | newly_inherited:
        path, _, name = key.rpartition(".")
        for each in (given, former):
            (get_node(each, path) or {}).pop(name, None)
    sections = {key: stored[key] for key in SECTIONS if given.get(key, ()) == former.get(key)}
    if sections == json.loads(json.dumps({key: cfg[key] for key in sections})):
        return cfg
    return with_stored_inferences({**cfg, **sections}, stored)


def with_stored_inferences(cfg: Mapping[str, Any], stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return a config that says of itself what was worked out for a run."""
    return {**cfg, NOTES_KEY: get_notes(stored), INFERRED_KEY: read_inferences(stored)}


def find_arguments(cfg: Mapping[str, Any], code: str) -> set[str]:
    """Return the dotted keys of the arguments that swaps have "dropped", or "inherited"."""
    rows = read_inferences(cfg, code)
    return {f"{row['key']}.{name}" for row in rows for name in row["arguments"]}


def _without_heads(cfg: Mapping[str, Any]) -> tuple[dict[str, Any], set[str]]:
    """Return a copy of a config without inserted heads, and the keys that were worked out in it."""
    copy = json.loads(json.dumps(cfg))
    keys = {row["key"] for code in ("value", "init_value") for row in read_inferences(cfg, code)}
    heads = [row["key"] for row in read_inferences(cfg, "head")]
    for path in sorted(heads, key=len, reverse=True):  # the innermost first
        parent, _, slot = path.rpartition(".")
        get_node(copy, parent)[slot] = get_node(copy, path)["encoder"]
        inner = f"{path}.encoder."
        kept = {key for key in keys if not key.startswith(f"{path}.")}
        keys = kept | {f"{path}.{k.removeprefix(inner)}" for k in keys if k.startswith(inner)}
    return copy, keys
