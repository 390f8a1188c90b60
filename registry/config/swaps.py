"""Decide whether the sizes of a loaded config must be worked out, and which of them may change."""

import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from typing import Any, NamedTuple

from registry.composition.draft import REQUIRED, Draft, may_need_sizes
from registry.composition.inferences import Inference, add_inferences, inference, remove_inferences
from registry.composition.misfit import find_parts, get_node
from registry.config.edits import Edit, walk
from registry.config.input_size import get_data_size
from registry.errors import ConfigError
from registry.image_size import ImageSize, as_pair
from registry.roles import ROLES

MAX_PROBED_SIDE = 1024  # a larger image is a typo, or takes too long on the CPU
MAX_REMEMBERED = 1000  # models, of a few kilobytes each


class _Completion(NamedTuple):
    """The config of a model with its sizes, what was changed in it, and what stopped the work."""

    model: dict[str, Any]
    inferences: list[Inference]
    failure: str


_completions: dict[str, _Completion] = {}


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
        present = dict(walk(cfg["model"], "model."))
        written = {key for edit in binding for key in edit.written if key in present}
        model, inferences, failure = _complete_once(cfg, binding[0].before, size, written, new)
        if inferences:
            cfg["model"] = model
        for row in inferences:
            if row["code"] == "readout":  # the former bottleneck is back, with all its arguments
                remove_inferences(cfg, "dropped", row["key"])
        add_inferences(cfg, inferences)
        if failure:  # kept for the error that training will give; a program may still mend it
            add_inferences(cfg, [inference("failure", "model", error=failure)])


def _complete_once(
    cfg: Mapping[str, Any],
    before: Mapping[str, Any],
    size: ImageSize,
    written: set[str],
    new: set[str],
) -> _Completion:
    """Like `_complete`, but remember the result: a comparison loads one model for many runs."""
    inputs = [_select_inputs(cfg), _select_inputs(before)]
    if not _is_self_contained(inputs):
        return _complete(cfg, before, size, written, new)
    key = repr([inputs, size, sorted(written), sorted(new)])
    if key in _completions:
        return deepcopy(_completions[key])
    result = _complete(cfg, before, size, written, new)
    if not result.failure and len(_completions) < MAX_REMEMBERED:
        _completions[key] = deepcopy(result)
    return result


def _complete(
    cfg: Mapping[str, Any],
    before: Mapping[str, Any],
    size: ImageSize,
    written: set[str],
    new: set[str],
) -> _Completion:
    """Build and run the model of a config to work out its sizes; the config does not change."""
    from registry.composition import alternatives, completion  # imports torch

    draft = completion.make_draft(cfg, size, written=written, new=new)
    done = completion.complete(draft, before)
    model = done.cfg["model"] if done.inferences else cfg["model"]
    failure = done.failure
    if new and not failure:
        misfit = alternatives.find_misfit({**cfg, "model": model}, size, built=draft.built)
        failure = str(misfit) if misfit and misfit.is_silent else ""
    return _Completion(model, done.inferences, failure)


def _select_inputs(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return all that the sizes of a model depend on, beside the size of its images."""
    inputs = {key: cfg.get(key) for key in ("model", "losses", "num_landmarks")}
    return inputs | {"has_prior": bool(get_node(cfg, "data.prior"))}


def _is_self_contained(node: Any) -> bool:
    """Return whether a node names only built-in parts and no file, so that nothing can change."""
    if isinstance(node, Mapping):
        if "type" in node:
            role = ROLES.get(str(node["type"]).partition("/")[0])
            if role is None or node["type"] not in role.built_in():
                return False
        return all(map(_is_self_contained, node.values()))
    if isinstance(node, (list, tuple)):
        return all(map(_is_self_contained, node))
    if isinstance(node, str):
        return not os.path.exists(node)
    return node is None or isinstance(node, (int, float))


def complete_omitted_sizes(cfg: dict[str, Any]) -> None:
    """Work out required sizes that a program has left out of a config that it built or changed."""
    with suppress(ConfigError):  # building the model reports it
        draft = Draft(cfg, 0)
        parts = find_parts(cfg["model"])
        lacking = [p for p in parts if any(v is REQUIRED for v in draft.get_arguments(p).values())]
        written = {key: value for path in lacking for key, value in walk(parts[path], f"{path}.")}
        work_out_sizes(cfg, [Edit({}, written)])
