"""What was worked out for a config, which holds it twice: as data, and as lines for the user."""

from collections.abc import Mapping, Sequence
from typing import Any

from registry.findings import Finding

# Plain data: a "code", the dotted "key" that it concerns, and the other fields of its message.
Inference = dict[str, Any]

INFERRED_KEY = "inferred_values"
NOTES_KEY = "worked_out"
MESSAGES = {
    "value": "{key} = {value!r}, worked out from its neighbours",
    "dropped": "{key}: dropped {arguments}, unfit for {part}",
    "inherited": "{key}: {part} inherits {settings}",
    "head": "{key}: {head} is put on {part}, with {settings}",
    "readout": "{key}: {part} gives the positions, and {host} derives the rest",
    "failure": "{key}: working out its sizes has stopped at this: {error}",
    "prior_keypoints": "keypoints of data.prior: {names}",
    "prior_edges": "{key}.edges: {pairs}",
    "prior_sides": "left and right: {pairs}",
    "init_shared": "{key}: {config} gets the same {parts}",
    "init_dropped": "{key} is dropped: the weights of {config} no longer fit",
    "init_unchanged": "{error} So its model stays as it is.",
    "init_value": "{key} = {value!r}, as the weights of train.init were trained",
    "teacher_dropped": "{key} is dropped, since the encoder starts from other weights",
    "top_view": "{key} = {value}, since the subject of data.train is seen from above",
    "total_dropped": (
        "{key}={total} is dropped, since train.batch_size={batch_size} sets the items per step and "
        "process. To keep the recipe's total, set both."
    ),
}


def inference(code: str, key: str, **values: Any) -> Inference:
    """Return one inference; ``code`` is a key of `MESSAGES`."""
    return {"code": code, "key": key, **values}


def add_inferences(cfg: dict[str, Any], inferences: Sequence[Inference]) -> None:
    """Record in a config what has been worked out or dropped."""
    if inferences:
        cfg[NOTES_KEY] = [*get_notes(cfg), *map(_describe, inferences)]
        cfg[INFERRED_KEY] = [*get_inferences(cfg), *inferences]


def remove_inferences(cfg: dict[str, Any], code: str, key: str) -> None:
    """Take back what a config has recorded of one kind for one key."""
    removed = [row for row in get_inferences(cfg, code) if row["key"] == key]
    if removed:
        texts = set(map(_describe, removed))
        cfg[NOTES_KEY] = [note for note in get_notes(cfg) if note not in texts]
        cfg[INFERRED_KEY] = [row for row in get_inferences(cfg) if row not in removed]


def get_inferences(cfg: Mapping[str, Any], code: str | None = None) -> list[Inference]:
    """Return the inferences of a config, or those of one kind."""
    stored = cfg.get(INFERRED_KEY)
    rows = stored if isinstance(stored, list) else []
    return [row for row in rows if isinstance(row, dict) and code in (None, row.get("code"))]


def get_notes(cfg: Mapping[str, Any]) -> list[str]:
    """Return the inferences of a config in words."""
    notes = cfg.get(NOTES_KEY)
    return list(map(str, notes)) if isinstance(notes, list) else []


def _describe(row: Inference) -> str:
    lists = [name for name, value in row.items() if isinstance(value, list) and name != "value"]
    values = row | {name: ", ".join(row[name]) or "none" for name in lists}
    return str(Finding(row["code"], MESSAGES[row["code"]], "note", **values))
