"""The hooks that a config adds: ours, mmengine's and a user's."""

from __future__ import annotations

import io
from collections.abc import Mapping
from typing import Any

import torch
from mmengine import hooks as mmengine_hooks
from mmengine.hooks import EarlyStoppingHook, Hook
from mmengine.registry import HOOKS as MMENGINE_HOOKS
from mmengine.runner.priority import get_priority

from registry.build import build
from registry.config.runner_keys import as_list
from registry.config.sections import parse_section
from registry.errors import ConfigError, did_you_mean
from registry.roles import HOOKS
from registry.training.mmengine_classes import build_class, registered_classes

# mmengine's class -> why it and its subclasses cannot run in our loop
UNSUPPORTED_HOOKS = {
    "CheckpointHook": "the loop writes the checkpoints. Set default_hooks.checkpoint.interval",
    "LoggerHook": "the loop logs. Set default_hooks.logger.interval, and a visualizer",
    "EMAHook": "the loop keeps the average. Use dict(type='EMAHook', momentum=...) itself",
    "ParamSchedulerHook": "the loop steps the schedulers. Remove it",
    "DistSamplerSeedHook": "the loop seeds each item. Remove it",
    "RuntimeInfoHook": "it is always there. Remove it",
    "IterTimerHook": "it is always there. Remove it",
    "SyncBuffersHook": "a checkpoint holds the buffers of each process. Set train.sync_batch_norm",
    "NaiveVisualizationHook": "there is no test loop. Set train.panels_every",
    "PrepareTTAHook": "there is no test loop. Set the model's tta_rotations",
}
NEVER_CALLED = (
    *("before_val_iter", "after_val_iter", "before_test_iter", "after_test_iter"),
    *("before_test", "after_test", "before_test_epoch", "after_test_epoch"),
)


def build_hooks(cfg: Mapping[str, Any]) -> list[Any]:
    """Return the hooks of ``train.hooks``, and then those of ``custom_hooks``.

    Raises:
        ConfigError: a hook is unknown, or cannot work in our loop.
    """
    own = parse_section(cfg, "train").hooks
    hooks = [_build_hook(node, f"train.hooks[{i}]", cfg) for i, node in enumerate(own)]
    for index, node in enumerate(as_list(cfg.get("custom_hooks"))):
        if node["type"] == "EMAHook":  # it stands for train.ema
            continue
        path = f"custom_hooks[{index}]"
        hooks.append(hook := _build_hook(node, path, cfg))
        for method in NEVER_CALLED:
            if getattr(type(hook), method) is not getattr(Hook, method):
                raise ConfigError(
                    f"{path}: {node['type']}.{method} would never be called, as the metrics are "
                    "not computed in a loop of mmengine. Use after_val_epoch or after_train."
                )
    return hooks


def _build_hook(node: Mapping[str, Any], path: str, cfg: Mapping[str, Any]) -> Any:
    name, stock = node["type"], registered_classes(MMENGINE_HOOKS)
    is_ours = not isinstance(name, str) or "/" in name or HOOKS.find(name) is not None
    if not is_ours and name not in stock:
        hint = did_you_mean(name, [*stock, *HOOKS.class_names()])
        raise ConfigError(f"{path}: there is no hook '{name}'.{hint}")
    cls = HOOKS.module_dict.get(name) if is_ours else stock[name]
    for base, reason in UNSUPPORTED_HOOKS.items():
        if isinstance(cls, type) and issubclass(cls, getattr(mmengine_hooks, base)):
            raise ConfigError(f"{path}: {name} is not supported, as {reason}.")
    arguments = {key: value for key, value in node.items() if key != "priority"}
    hook = (
        build(arguments, path, "hooks") if is_ours else build_class(MMENGINE_HOOKS, arguments, path)
    )
    if not isinstance(hook, Hook):
        raise ConfigError(f"{path}: {name} must be a subclass of mmengine.hooks.Hook.")
    if "priority" in node:
        try:
            hook.priority = get_priority(node["priority"])
        except (KeyError, TypeError, ValueError):
            raise ConfigError(
                f"{path}: priority must be a number from 0 to 100, or a name such as 'HIGH' or "
                f"'LOW', not {node['priority']!r}."
            ) from None
    if isinstance(hook, EarlyStoppingHook):
        _check_early_stopping(hook, path, cfg)
    return hook


def _check_early_stopping(hook: Any, path: str, cfg: Mapping[str, Any]) -> None:
    if parse_section(cfg, "data").val is None or not parse_section(cfg, "train").evaluate_every:
        raise ConfigError(f"{path}: early stopping needs data.val and train.evaluate_every.")
    metrics = parse_section(cfg, "evaluate").metrics
    if hook.monitor not in metrics:
        hint = did_you_mean(str(hook.monitor), metrics)
        raise ConfigError(f"{path}: evaluate.metrics has no '{hook.monitor}' to monitor.{hint}")
    hook.strict = True  # a metric without data is then an error, not a warning


def save_hook_state(runner: Any, model: Mapping[str, Any], iteration: int) -> dict[str, Any]:
    """Call ``before_save_checkpoint``, and return what the hooks add to a checkpoint.

    Raises:
        ConfigError: it is not plain data, so that the checkpoint could not be read.
    """
    state: dict[str, Any] = {"meta": {"epoch": 0, "iter": iteration}, "state_dict": dict(model)}
    runner.call_hook("before_save_checkpoint", checkpoint=state)
    state.pop("state_dict", None)
    # mmengine's hook does not save its patience
    state["early_stopping"] = [
        [hook.wait_count, float(hook.best_score), runner.train_loop.stop_training]
        for hook in _early_stopping_hooks(runner)
    ]
    try:
        torch.save(state, file := io.BytesIO())
        file.seek(0)
        torch.load(file, weights_only=True)
    except Exception as error:
        raise ConfigError(
            "a hook has added more than plain data to the checkpoint, which then could not be "
            f"read ({type(error).__name__}). Add only tensors, numbers, strings, lists and dicts."
        ) from error
    return state


def load_hook_state(runner: Any, checkpoint: Mapping[str, Any]) -> None:
    """Call ``after_load_checkpoint`` with what :func:`save_hook_state` has returned."""
    state = {"meta": {"epoch": 0, "iter": checkpoint["iteration"]}, **checkpoint.get("hooks", {})}
    for hook, saved in zip(_early_stopping_hooks(runner), state.pop("early_stopping", ())):
        hook.wait_count, hook.best_score, runner.train_loop.stop_training = saved
    runner.call_hook(
        "after_load_checkpoint", checkpoint={**state, "state_dict": checkpoint["model"]}
    )


def _early_stopping_hooks(runner: Any) -> list[Any]:
    return [hook for hook in runner.hooks if isinstance(hook, EarlyStoppingHook)]
