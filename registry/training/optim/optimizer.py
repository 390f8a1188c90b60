"""Build a run's optimizer, schedulers and EMA from the section ``train`` or mmengine's keys."""

import logging
import warnings
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any

import numpy as np
import torch
from mmengine.logging import MMLogger
from mmengine.optim import DefaultOptimWrapperConstructor
from mmengine.registry import OPTIMIZERS, PARAM_SCHEDULERS
from torch import nn
from torch.optim.swa_utils import AveragedModel, get_ema_multi_avg_fn

from registry.config.init_from import GUIDED_START
from registry.config.runner_keys import as_list, check_keys, runner_settings
from registry.config.sections import Train
from registry.errors import ConfigError, did_you_mean, format_error, prefix_errors
from registry.findings import Finding
from registry.training.engine.mmengine_classes import build_class
from registry.training.optim.muon import Muon
from registry.training.step import TrainModule

LOSS_GROUP = "losses"
PARAMWISE_KEYS = (
    *("custom_keys", "bias_lr_mult", "bias_decay_mult", "norm_decay_mult", "dwconv_decay_mult"),
    *("flat_decay_mult", "bypass_duplicate"),
)
UNSUPPORTED_OPTIMIZERS = {
    "LBFGS": "it computes the loss several times in a step",
    "SparseAdam": "the gradients are dense",
    "ZeroRedundancyOptimizer": "train.fsdp shards the optimizer's state",
}
SHARDABLE_OPTIMIZERS = ("Adam", "AdamW", "SGD")  # their updates are elementwise
# On resuming, these keys of a parameter group come from the config, not from the checkpoint.
SCHEDULED_KEYS = ("lr", "betas", "momentum", "weight_decay", "clip", "max_lr", "min_lr")


def get_optimizer_config(cfg: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a config's ``optim_wrapper.optimizer``; empty if ``train`` chooses the optimizer."""
    return runner_settings(cfg).get("optim_wrapper", {}).get("optimizer") or {}


def build_optimizer(
    pipeline: Any, settings: Train, optim_wrapper: Mapping[str, Any] | None = None
) -> torch.optim.Optimizer:
    """Return the optimizer over the parameter groups of a pipeline.

    Args:
        pipeline: a module with ``parameter_groups``, or a ``TrainModule``. The trainable
            parameters of the latter's losses form one more group.
        settings: the section ``train``, which selects Adam or Muon.
        optim_wrapper: the config's ``optim_wrapper``, which may name another optimizer and give
            per-parameter multipliers.

    Raises:
        ConfigError: ``train.groups`` names an unknown group, or the optimizer refuses a value.
    """
    node, paramwise = ((optim_wrapper or {}).get(key) for key in ("optimizer", "paramwise_cfg"))
    losses = nn.ModuleDict()
    if isinstance(pipeline, TrainModule):
        losses = pipeline.losses
        pipeline = pipeline.pipeline
    groups = dict(pipeline.parameter_groups())
    if trained := [parameter for parameter in losses.parameters() if parameter.requires_grad]:
        groups[LOSS_GROUP] = [*groups.get(LOSS_GROUP, ()), *trained]
    for name in settings.groups:
        if name not in groups:
            raise ConfigError(
                f"train.groups: '{name}' must be one of the groups {', '.join(groups)}."
            )
    param_groups = []
    for name, params in groups.items():
        overrides = settings.groups.get(name, {})
        param_groups.append({"params": list(params), "name": name, "lr": settings.lr, **overrides})
    if paramwise:
        weight_decay = node.get("weight_decay") if node else settings.weight_decay
        param_groups = _split_groups(pipeline, param_groups, paramwise, weight_decay)
    param_groups = _separate_taught(pipeline, param_groups, settings)
    for group in param_groups:
        group["initial_lr"] = group["lr"]
    if node:
        return _build_named_optimizer(node, param_groups, settings)
    betas = (settings.betas[0], settings.betas[1])
    optimizer_class = partial(Muon, factor=settings.muon) if settings.muon else torch.optim.Adam
    with prefix_errors("train", ValueError):
        return optimizer_class(
            param_groups,
            lr=settings.lr,
            betas=betas,
            weight_decay=settings.weight_decay,
            fused=True,
        )


def _separate_taught(
    pipeline: nn.Module, groups: list[dict[str, Any]], settings: Train
) -> list[dict[str, Any]]:
    """Put the parameters that ``train.teacher`` has taught into groups with a lower rate."""
    parts = [part for part, source in settings.init.items() if source == GUIDED_START]
    taught = {id(p) for part in parts for p in pipeline.get_submodule(part).parameters()}
    if not taught:
        return groups
    divided = []
    for group in groups:
        fresh = [p for p in group["params"] if id(p) not in taught]
        trained = [p for p in group["params"] if id(p) in taught]
        slow = {"params": trained, "lr": group["lr"] * settings.taught_lr, "is_taught": True}
        divided += [{**group, "params": fresh}, group | slow]
    return [group for group in divided if group["params"]]


def describe_trained_losses(module: TrainModule) -> Iterator[str]:
    """Yield a note for each loss that learns, since its author may have forgotten to freeze it."""
    message = (
        "losses.{name}: its {count} parameters are trained, in the group '{group}'. Freeze a "
        "pretrained network with requires_grad_(False), or it learns to ignore its input."
    )
    for name, loss in module.losses.items():
        if count := sum(p.numel() for p in loss.parameters() if p.requires_grad):
            yield Finding("trained_loss", message, "note", name=name, count=count, group=LOSS_GROUP)


def _build_named_optimizer(
    node: Mapping[str, Any], param_groups: list[dict[str, Any]], settings: Train
) -> torch.optim.Optimizer:
    path, name = "optim_wrapper.optimizer", node["type"]
    if name in UNSUPPORTED_OPTIMIZERS:
        raise ConfigError(f"{path}: {name} is not supported, as {UNSUPPORTED_OPTIMIZERS[name]}.")
    if settings.fsdp and name not in SHARDABLE_OPTIMIZERS:
        raise ConfigError(f"{path}: train.fsdp needs one of {', '.join(SHARDABLE_OPTIMIZERS)}.")
    optimizer: torch.optim.Optimizer = build_class(
        OPTIMIZERS, {**node, "lr": settings.lr}, path, param_groups
    )
    for group, overrides in settings.groups.items():
        for key in overrides.keys() - optimizer.defaults.keys() - {"clip"}:
            raise ConfigError(f"train.groups.{group}: {name} has no setting '{key}'. Remove it.")
    return optimizer


def _split_groups(
    pipeline: nn.Module,
    groups: Sequence[dict[str, Any]],
    paramwise: Mapping[str, Any],
    weight_decay: float | None,
) -> list[dict[str, Any]]:
    """Divide each group by the settings that mmengine's ``paramwise_cfg`` gives its parameters."""
    path = "optim_wrapper.paramwise_cfg"
    check_keys(paramwise, PARAMWISE_KEYS, path)
    names = [name for name, parameter in pipeline.named_parameters() if parameter.requires_grad]
    custom_keys = paramwise.get("custom_keys")
    for key, values in custom_keys.items() if isinstance(custom_keys, Mapping) else ():
        if not any(key in name for name in names):
            hint = did_you_mean(key, [name for name, _ in pipeline.named_children()])
            raise ConfigError(f"{path}: no trained parameter has '{key}' in its name.{hint}")
        keys = values if isinstance(values, Mapping) else {values: None}
        check_keys(keys, ("lr_mult", "decay_mult", "lr", "weight_decay"), f"{path}, '{key}'")
    split: dict[str, dict[str, Any]] = {}
    for group in groups:
        base = {"lr": group["lr"], "weight_decay": group.get("weight_decay", weight_decay)}
        entries: list[dict[str, Any]] = []
        try:
            with _quiet_logger():  # it logs a line for each parameter
                constructor = DefaultOptimWrapperConstructor({"optimizer": base}, dict(paramwise))
                constructor.add_params(entries, pipeline)
        except (TypeError, ValueError) as error:
            advice = ". Give the optimizer a weight_decay" if "base_wd" in str(error) else ""
            raise ConfigError(f"{path}: {format_error(error)}{advice}.") from error
        by_parameter = {id(entry.pop("params")[0]): entry for entry in entries}
        for parameter in group["params"]:
            values = {**group, **by_parameter.get(id(parameter), {}), "params": []}
            split.setdefault(repr(values), values)["params"].append(parameter)
    return list(split.values())


@contextmanager
def _quiet_logger() -> Iterator[None]:
    logger = MMLogger.get_current_instance()
    level = logger.level
    logger.setLevel(logging.ERROR)
    try:
        yield
    finally:
        logger.setLevel(level)


def build_schedulers(nodes: Any, optim_wrapper: Any, iterations: int, start: int = 0) -> list[Any]:
    """Return the schedulers of ``param_scheduler``, advanced to an iteration.

    Their values depend on the iteration alone. So a resumed run replays their steps, and may change
    the schedule or the number of iterations, as it may with ``train.lr_factors``.

    Args:
        nodes: the config's ``param_scheduler``.
        optim_wrapper: its parameter groups must have their initial settings.
        iterations: the default ``end`` of each scheduler.
        start: the number of iterations that are done.

    Raises:
        ConfigError: a scheduler is misspelt, or refuses a value.
    """
    schedulers = []
    for index, node in enumerate(as_list(nodes)):
        path = f"param_scheduler[{index}]"
        node = {key: value for key, value in node.items() if key != "convert_to_iter_based"}
        if isinstance(node.get("begin"), int) and node["begin"] >= iterations:
            node.setdefault("end", node["begin"] + 1)  # a short run may end before "begin"
        node = {"end": iterations, **node}
        schedulers.append(build_class(PARAM_SCHEDULERS, node, path, optim_wrapper))
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", "Detected call of `scheduler.step")
        for _ in range(start if schedulers else 0):
            for scheduler in schedulers:
                scheduler.step()
    return schedulers


def resumed_groups(
    saved: Sequence[Mapping[str, Any]], current: Sequence[Mapping[str, Any]]
) -> list[dict[str, Any]]:
    """Return the parameter groups with which one of mmengine's optimizers resumes.

    Some optimizers keep state in their groups, so all but ``SCHEDULED_KEYS`` keep the saved value.
    """
    groups = []
    for old, new in zip(saved, current):
        kept = {k: v for k, v in old.items() if k.removeprefix("initial_") not in SCHEDULED_KEYS}
        groups.append({**new, **kept})
    return groups


def lr_factor(points: Any, iteration: int) -> float:
    """Interpolate ``(iteration, factor)`` points linearly; constant beyond both ends.

    Two points at the same iteration make a step: the second holds from there on.

    Example:
        >>> lr_factor([(100, 1.0), (200, 0.0)], 150)
        0.5
        >>> [lr_factor([(60, 1.0), (60, 0.1)], i) for i in (59, 60)]
        [1.0, 0.1]
    """
    if not points:
        return 1.0
    before = [p for p in points if p[0] <= iteration]
    after = [p for p in points if p[0] > iteration]
    iterations, factors = zip(*before[-1:], *after[:1])
    return float(np.interp(iteration, iterations, factors))


class WeightAverage(AveragedModel):
    """An exponential moving average of weights, without the GPU sync of torch's ``AveragedModel``.

    torch's class copies its update count to the GPU in every step, which blocks the host.

    Args:
        model: the model to average; ``module`` is a copy of it.
        decay: the weight of the previous average in each update.
    """

    def __init__(self, model: nn.Module, decay: float) -> None:
        super().__init__(model)
        self._blend = get_ema_multi_avg_fn(decay)  # type: ignore[no-untyped-call]

    @torch.no_grad()
    def update_parameters(self, model: nn.Module) -> None:
        """Update the average; the first call copies the parameters, and every call the buffers."""
        copied = list(zip(self.module.buffers(), model.buffers(), strict=True))
        averages, parameters = list(self.module.parameters()), list(model.parameters())
        if self.n_averaged:
            self._blend(averages, parameters, None)
        else:
            copied += zip(averages, parameters, strict=True)
        for average, value in copied:
            average.copy_(value)
        self.n_averaged += 1
