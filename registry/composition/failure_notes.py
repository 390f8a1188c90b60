"""The notes that a config keeps if its parts could not be connected, for the later error."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from registry.composition.draft import Draft
from registry.composition.misfit import get_node

STOPPED = "model: working out its sizes has stopped at this: "
REPLACES = ": this part replaces "


def describe_failure(draft: Draft, before: Mapping[str, Any]) -> list[str]:
    """Return the notes on a draft's ``failure``, and on the parts that ``before`` had instead."""
    if not draft.failure:
        return []
    former = {path: get_node(before, f"{path}.type") for path in sorted(draft.new)}
    replaced = [
        f"{path}{REPLACES}{name}"
        for path, name in former.items()
        if name and name != get_node(draft.cfg, f"{path}.type")
    ]
    return [*replaced, f"{STOPPED}{draft.failure}"]


def get_failure(notes: Sequence[str]) -> str:
    """Return the error that has stopped the work on a config's sizes; empty if there was none."""
    return next((note.removeprefix(STOPPED) for note in notes if note.startswith(STOPPED)), "")


def get_replaced_part(notes: Sequence[str], path: str) -> str:
    """Return the name of the part that a slot had before a failed swap; else an empty string."""
    prefix = f"{path}{REPLACES}"
    return next((note.removeprefix(prefix) for note in notes if note.startswith(prefix)), "")
