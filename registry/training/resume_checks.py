"""Checks that a checkpoint, or a finished run, belongs to a config.

Every setting is compared unless it is listed here, so that a new one cannot be overlooked.
Top-level variables are compared only through the settings that use them.
"""

import json
from collections.abc import Mapping
from dataclasses import MISSING, fields
from pathlib import Path
from typing import Any

import torch

from registry.config import init_from
from registry.config.runner_keys import RUNNER_KEYS, effective_train_section, runner_settings
from registry.config.schedules import without_schedules
from registry.config.sections import SECTION_NAMES, SECTIONS, Train, parse_section
from registry.config.total_batch import BATCH_KEY, TOTAL_KEY, get_batch_sizes
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.migrations.training_state import migrate_optimizer
from registry.training.optim.optimizer import build_optimizer, get_optimizer_config

# These affect only what a run reports, or its floating-point rounding.
HARMLESS = (
    *("plugins", "visualizer", "find_unused_parameters"),
    *("data.test", "data.optional", "data.workers"),
    *("train.checkpointing", "train.compile", "train.cudnn_benchmark", "train.fsdp"),
    *("train.timeout", "train.measure_images"),
    *("train.log_every", "train.panels_every", "train.checkpoint_every"),
)
# These are harmless too, unless a hook can act on the validation scores, like early stopping.
VALIDATION = ("evaluate", "data.fit", "data.val", "train.evaluate_every")
# These may change when a run resumes, and so may the components' schedule arguments.
FREE_ON_RESUME = (
    *("train.iterations", "train.lr", "train.lr_factors", "param_scheduler", "train.groups"),
    *("train.betas", "train.weight_decay", "train.init", "train.hooks", "custom_hooks"),
    *("train.clip", "train.clip_each", "train.clip_largest", "optim_wrapper.clip_grad"),
    *("train.amp", "train.micro_batches", "train.sync_batch_norm", "train.taught_lr"),
)


def config_difference(
    old: Mapping[str, Any], new: Mapping[str, Any], *, whole_run: bool
) -> str | None:
    """Return the first config key whose difference would change the trained weights, or None.

    Args:
        old, new: resolved configs.
        whole_run: if true, compare all that affects a finished run, including the init configs
            that both hold. If false, compare only the settings that must not change on resuming.
    """
    old_values = relevant_values(old, whole_run=whole_run)
    new_values = relevant_values(new, whole_run=whole_run)
    for key in old_values | new_values:
        if old_values.get(key) != new_values.get(key):
            return TOTAL_KEY if key == BATCH_KEY and get_batch_sizes(new)[1] else key
    theirs = get_init_configs(old) if whole_run else {}
    for name, ours in get_init_configs(new).items():
        if name in theirs and (inner := config_difference(theirs[name], ours, whole_run=True)):
            return f"{init_from.OPTION_PREFIX}{name}.{inner}"
    return None


def get_init_configs(cfg: Mapping[str, Any]) -> dict[str, Mapping[str, Any]]:
    """Return the init configs that a resolved config holds, by name."""
    origins = cfg.get("origins", {})
    return {name: origins[name] for name in init_from.init_config_names(cfg) if name in origins}


def relevant_values(cfg: Mapping[str, Any], *, whole_run: bool) -> dict[str, Any]:
    """Return what :func:`config_difference` compares, by key, as JSON would store it."""
    values = _list_settings(cfg if whole_run else without_schedules(cfg))
    has_hooks = values["train.hooks"] or values["custom_hooks"]
    ignored = [*HARMLESS]
    if not (whole_run and has_hooks and values["train.evaluate_every"]):
        ignored += VALIDATION
    if not whole_run:
        ignored += FREE_ON_RESUME
        values["train.muon"] = bool(values["train.muon"])  # the factor may change, like lr
    prefixes = tuple(f"{key}." for key in ignored)
    kept = {key: value for key, value in values.items() if not f"{key}.".startswith(prefixes)}
    return dict(json.loads(json.dumps(kept)))


def _list_settings(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return a config's settings with defaults filled in, and synonyms merged under one key."""
    runner = runner_settings(cfg)
    sections = {name: cfg.get(name) for name in SECTION_NAMES if name != "origins"}
    sections |= {name: runner.get(name) for name in RUNNER_KEYS if name != "optim_wrapper"}
    sections["train"] = effective_train_section(cfg)
    values: dict[str, Any] = {}
    for name, section in sections.items():
        if name not in SECTIONS:
            values[name] = section or None
            continue
        for field in fields(SECTIONS[name]):
            default = field.default if field.default_factory is MISSING else field.default_factory()
            default = None if default is MISSING else default
            values[f"{name}.{field.name}"] = (section or {}).get(field.name, default)
    # Skip the wrapper's precision and learning rate, and the EMA decay: the section train has them.
    wrapper = {**runner.get("optim_wrapper", {})}
    wrapper["optimizer"] = {k: v for k, v in get_optimizer_config(cfg).items() if k != "lr"}
    for key, value in wrapper.items():
        if value and key not in ("type", "dtype", "accumulative_counts"):
            values[f"optim_wrapper.{key}"] = value
    values["custom_hooks"] = [h for h in runner.get("custom_hooks", ()) if h["type"] != "EMAHook"]
    # Compare the batch size of a single-process run, which either key can give. Its split into
    # micro-batches may change.
    values[BATCH_KEY] = values.pop(TOTAL_KEY) or values[BATCH_KEY]
    return values


def check_resumable(state: Mapping[str, Any], file: Path, cfg: Mapping[str, Any]) -> None:
    """Check that a run can resume from a checkpoint.

    Args:
        state: contents of the checkpoint.
        file: its path, for messages.
        cfg: resolved config of the run.

    Raises:
        ConfigError: the checkpoint holds only weights, is past the end, or belongs to another run.
    """
    if "optimizer" not in state:
        raise ConfigError(f"{file} holds weights only. Resume from last.pth.")
    iteration, max_iters = state["iteration"], parse_section(cfg, "train").iterations
    if iteration > max_iters:
        raise ConfigError(
            f"{file} is at iteration {iteration}, beyond train.iterations={max_iters}. "
            "Raise train.iterations."
        )
    try:
        changed = config_difference(json.loads(state["config"]), cfg, whole_run=False)
    except (TypeError, ValueError, LookupError, RecursionError) as error:
        raise ConfigError(f"{file} holds a config that cannot be read: {error}.") from error
    if changed:
        raise ConfigError(
            f"{file} was trained with a different {changed}. Resume with its own config "
            f"({file.with_name('config.json')}), or start a new run in another --work-dir."
        )


def check_optimizer_state(
    state: dict[str, Any], pipeline: Any, settings: Train, file: str, cfg: Mapping[str, Any]
) -> None:
    """Migrate a checkpoint's optimizer state in place, and check it against a pipeline.

    Raises:
        ConfigError: the groups differ, or a tensor is missing or of another shape or type.
    """
    wrapper = runner_settings(cfg).get("optim_wrapper")
    groups = build_optimizer(pipeline, settings, wrapper).param_groups
    migrate_optimizer(state, getattr(pipeline, "pipeline", pipeline), groups)
    saved_sizes, sizes = (
        [(group.get("name"), len(group["params"])) for group in each]
        for each in (state["param_groups"], groups)
    )
    if saved_sizes != sizes:
        raise ConfigError(f"{file}: its optimizer has other parameter groups than the model.")
    parameters = dict(enumerate(p for group in groups for p in group["params"]))
    if get_optimizer_config(cfg):  # only the optimizer itself knows the form of its state
        if not state["state"].keys() <= parameters.keys():
            raise ConfigError(f"{file}: its optimizer has other parameters than the model.")
        return
    for index, moments in state["state"].items():
        parameter = parameters.get(index, torch.tensor([]))
        names = ("momentum",) if settings.muon and parameter.ndim == 4 else checkpoint.ADAM_MOMENTS
        expected = {**dict.fromkeys(names, parameter), "step": torch.tensor(0.0)}
        checkpoint.check_state_dict(moments, expected, f"{file}, optimizer, parameter {index}")
