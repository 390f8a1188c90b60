"""Give a command the config with which an earlier release began its run."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from copy import deepcopy
from typing import Any

from registry._compat import former_recipe, tables
from registry._compat.built_in_bases import built_in_names
from registry._compat.configs import translate_config, with_stored_losses
from registry._compat.corrected_recipes import config_for_weights, without_corrections
from registry._compat.ignored_variables import without_ignored_variables
from registry._compat.old_records import read_inferences
from registry._compat.stored_sizes import find_arguments, with_stored_sizes
from registry._compat.stored_skeleton import with_stored_skeleton
from registry.build import resolve
from registry.composition.inferences import add_inferences, inference
from registry.composition.misfit import find_parts, get_node
from registry.config.runner_keys import runner_settings
from registry.findings import Finding
from registry.typecheck import get_arguments

Config = Mapping[str, Any]

# These took effect in 0.5.0, whose checkpoints are the first with an item "hooks".
FORMERLY_IGNORED = ("param_scheduler", "custom_hooks")
IGNORED = "{key}: this run began when that key had no effect, and goes on without it"
EARLIER_VERSION = "this run began with an earlier version of its config, and keeps those settings"
# Each takes the command's config and the run's, and returns the first unless it has changed it.
MESSAGES: dict[Callable[[Config, Config], Config], str] = {
    without_ignored_variables: (  # first, since the others return configs without their file
        "this run began when a variable that is changed after load_config had no effect, and "
        "keeps its settings; for the changed ones, train in a new folder"
    ),
    with_stored_skeleton: (
        "data.prior: this run began with other names, sides or limbs, and keeps them"
    ),
    without_corrections: (
        "this run began before its config was corrected, and keeps its settings; for the corrected "
        "ones, train in a new folder"
    ),
    with_stored_losses: "losses: this run began with a random VGG, and keeps it",
    former_recipe.without_second_view: EARLIER_VERSION,
    with_stored_sizes: (
        "model: this run began with other sizes than are now worked out for it, and keeps them"
    ),
    former_recipe.with_stored_recipe: EARLIER_VERSION,
}


def as_stored(cfg: Config, stored: Config, is_current: bool) -> tuple[Config, list[Finding]]:
    """Return a config as it was when a run began, and a note on each change.

    Args:
        cfg, stored: resolved configs of the command and of the run.
        is_current: the run's settings are known to be of this release. Only a start without
            downloads then explains a change.
    """
    notes = []
    for restore in [with_stored_losses] if is_current else MESSAGES:
        # check_resumable reports a config that cannot be read
        with suppress(TypeError, ValueError, LookupError, AttributeError, RecursionError):
            if (former := restore(cfg, translate_config(stored))) is not cfg:
                notes.append(Finding("earlier_settings", MESSAGES[restore], "info"))
                cfg = former
    return cfg, notes


def config_to_resume(cfg: Config, state: Config, is_current: bool) -> tuple[Config, list[Finding]]:
    """Return :func:`as_stored` for the run of a checkpoint."""
    stored = json.loads(state.get("config", "{}"))
    keys = [key for key in FORMERLY_IGNORED if key in runner_settings(cfg) and "hooks" not in state]
    ignored = [key for key in keys if stored.get(key) == cfg[key]]
    if ignored:
        cfg = {key: value for key, value in cfg.items() if key not in ignored}
    cfg, notes = as_stored(cfg, stored, is_current)
    return cfg, [*(Finding("earlier_settings", IGNORED, "info", key=k) for k in ignored), *notes]


def config_of_trained(cfg: Config, stored: Config) -> dict[str, Any]:
    """Return the config that a user names for finished weights, as it was in their training."""
    return deepcopy(dict(as_stored(cfg, stored, is_current=False)[0]))


def with_trained_arguments(cfg: Config, key: str, trained: Any) -> Config:
    """Return a config whose part at ``key`` computes what the part ``trained`` does.

    This concerns values that the user did not write, and that releases have chosen differently.
    """
    if key == "model" and trained:
        cfg = config_for_weights(cfg, trained)
    unwritten = find_arguments(cfg, "dropped") | {r["key"] for r in read_inferences(cfg, "value")}
    for path, source in find_parts(trained, key).items():
        if get_node(cfg, f"{path}.type") != source["type"]:
            continue
        cls = resolve(source["type"], path)
        names = [tables.UNSTABLE_ARGUMENTS.get(name) for name in built_in_names(cls)]
        for name, parameter in (get_arguments(cls) or {}).items():
            value = source.get(name, parameter.default)
            is_free = name in names and f"{path}.{name}" in unwritten
            if is_free and value != get_node(cfg, f"{path}.{name}", parameter.default):
                cfg = deepcopy(dict(cfg))
                get_node(cfg, path)[name] = value
                add_inferences(cfg, [inference("init_value", f"{path}.{name}", value=value)])
    return cfg
