"""Checks that a checkpoint, or a finished run, belongs to a config."""

import json
from collections.abc import Mapping
from dataclasses import MISSING, fields
from pathlib import Path
from typing import Any

import torch

from registry.config.runner_keys import as_list, effective_train_section, runner_settings
from registry.config.sections import Train, parse_section
from registry.config.total_batch import BATCH_KEY, TOTAL_KEY, get_batch_sizes
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.migrations.training_state import migrate_optimizer
from registry.training.optim.optimizer import build_optimizer, get_optimizer_config

# Keys of the train section that must not change when a run is resumed. Of muon, only
# whether it is on matters: its factor is a learning rate, and those may change.
FIXED_ON_RESUME = ("batch_size", "seed", "ema", "muon")
# Keys of the train section that are ignored when finished runs are compared.
RUNTIME_SETTINGS = (
    "amp",
    "checkpointing",
    "compile",
    "cudnn_benchmark",
    "fsdp",
    "micro_batches",
    "timeout",
    "hooks",
    "measure_images",
    "log_every",
    "panels_every",
    "checkpoint_every",
    "evaluate_every",
)


def config_difference(
    old: Mapping[str, Any], new: Mapping[str, Any], *, whole_run: bool
) -> str | None:
    """Return the first config key whose difference would change the trained weights, or None.

    Args:
        old, new: resolved configs.
        whole_run: compare finished runs; otherwise only what must not change during a run.
    """
    old_values = relevant_values(old, whole_run=whole_run)
    new_values = relevant_values(new, whole_run=whole_run)
    key = next((key for key in old_values if old_values[key] != new_values[key]), None)
    return TOTAL_KEY if key == BATCH_KEY and get_batch_sizes(new)[1] else key


def relevant_values(cfg: Mapping[str, Any], *, whole_run: bool) -> dict[str, Any]:
    """Return what :func:`config_difference` compares, by key, as JSON would store it."""
    values: dict[str, Any] = {name: cfg.get(name) for name in ("model", "losses")}
    data, settings = dict(cfg.get("data") or {}), effective_train_section(cfg)
    wrapper = runner_settings(cfg).get("optim_wrapper", {})
    # the optimizer's state and its groups depend on these
    optimizer = {k: v for k, v in get_optimizer_config(cfg).items() if k != "lr"}
    values["optim_wrapper.optimizer"] = optimizer
    values["optim_wrapper.paramwise_cfg"] = wrapper.get("paramwise_cfg") or {}
    if whole_run:
        values["optim_wrapper.clip_grad"] = wrapper.get("clip_grad")
        values["param_scheduler"] = as_list(runner_settings(cfg).get("param_scheduler"))
    for key in ("train", "prior", "prior_size", "annotated", "transforms"):
        values[f"data.{key}"] = data.get(key)
    for field in fields(Train):
        if field.name in FIXED_ON_RESUME or (whole_run and field.name not in RUNTIME_SETTINGS):
            default = field.default if field.default_factory is MISSING else field.default_factory()
            values[f"train.{field.name}"] = settings.get(field.name, default)
    # Both are the batch of a run in one process, whose division into passes may change.
    values.pop(TOTAL_KEY, None)
    values[BATCH_KEY] = settings.get("total_batch_size") or values[BATCH_KEY]
    if not whole_run:
        values["train.muon"] = bool(values["train.muon"])
    return dict(json.loads(json.dumps(values)))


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
    """Check the optimizer state of a checkpoint against a pipeline, after its migration.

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
