"""Decide whether the sizes of a loaded config must be worked out, and which of them may change."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from registry.composition.draft import REQUIRED, Draft, may_need_sizes
from registry.composition.inferences import add_inferences, inference, remove_inferences
from registry.composition.misfit import find_parts, get_node
from registry.config.edits import Edit, walk
from registry.config.input_size import get_data_size
from registry.errors import ConfigError
from registry.image_size import ImageSize, as_pair

MAX_PROBED_SIDE = 1024  # a larger image is a typo, or takes too long on the CPU


def get_probe_size(cfg: Mapping[str, Any]) -> ImageSize | None:
    """Return the size of the images with which to try a config's parts; None if there is none."""
    with suppress(ConfigError):  # training reports it
        size = get_data_size(cfg)
        if size and min(as_pair(size)) > 0 and max(as_pair(size)) <= MAX_PROBED_SIDE:
            return size
    return None


def find_swaps(edit: Edit) -> set[str]:
    """Return the keys of the parts of a model that an edit has replaced, added or removed."""
    swaps = set()
    for key, value in edit.written.items():
        if key.startswith("model.") and key.endswith(".type"):
            if get_node(edit.before, key) != value:
                swaps.add(key.removesuffix(".type"))
        elif key.startswith("model.") and value is None and get_node(edit.before, f"{key}.type"):
            swaps.add(key)
    return swaps


def work_out_sizes(cfg: dict[str, Any], edits: Sequence[Edit]) -> None:
    """Complete the model of a config in place; see :mod:`registry.composition.completion`.

    Args:
        cfg: with all edits applied.
        edits: those of the user's files and of the options, the earliest first.
    """
    edits = [edit for edit in edits if edit.writes("model")]
    changes = [edit for edit in edits if "model" in edit.before]
    first_swap = next((i for i, edit in enumerate(changes) if find_swaps(edit)), 0)
    binding = changes[first_swap:] or edits  # earlier values count as inherited
    new = {path for edit in edits for path in find_swaps(edit)}
    with suppress(ConfigError):  # building the model reports it
        size = get_probe_size(cfg) if edits else None
        if not size or not may_need_sizes(Draft(cfg, size), bool(new) or changes != edits):
            return
        from registry.composition import alternatives, completion  # imports torch

        present = dict(walk(cfg["model"], "model."))
        written = {key for edit in binding for key in edit.written if key in present}
        draft = completion.make_draft(cfg, size, written=written, new=new)
        done = completion.complete(draft, binding[0].before)
        if done.inferences:
            cfg["model"] = done.cfg["model"]
        for row in done.inferences:
            if row["code"] == "readout":  # the former bottleneck is back, with all its arguments
                remove_inferences(cfg, "dropped", row["key"])
        add_inferences(cfg, done.inferences)
        failure = done.failure
        if new and not failure:
            misfit = alternatives.find_misfit(cfg, size, built=draft.built)
            failure = str(misfit) if misfit and misfit.is_silent else ""
        if failure:  # kept for the error that training will give; a program may still mend it
            add_inferences(cfg, [inference("failure", "model", error=failure)])


def complete_omitted_sizes(cfg: dict[str, Any]) -> None:
    """Work out required sizes that a program has left out of a config that it built or changed."""
    with suppress(ConfigError):  # building the model reports it
        draft = Draft(cfg, 0)
        parts = find_parts(cfg["model"])
        lacking = [p for p in parts if any(v is REQUIRED for v in draft.get_arguments(p).values())]
        written = {key: value for path in lacking for key, value in walk(parts[path], f"{path}.")}
        work_out_sizes(cfg, [Edit({}, written)])
