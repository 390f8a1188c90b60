"""Build the hooks that a config lists (built-in, mmengine's or a user's), and save their state."""

import io
import json
from collections.abc import Mapping
from typing import Any

import torch
from mmengine import hooks as mmengine_hooks
from mmengine.hooks import EarlyStoppingHook, Hook
from mmengine.registry import HOOKS as MMENGINE_HOOKS
from mmengine.runner.priority import get_priority

from registry.build import build, resolve
from registry.config.runner_keys import runner_settings
from registry.errors import ConfigError, did_you_mean
from registry.findings import Finding, warn
from registry.roles import HOOKS
from registry.training.engine import early_stopping
from registry.training.engine.mmengine_classes import (
    build_class,
    registered_classes,
)

# mmengine's class -> why it and its subclasses cannot run in our loop
UNSUPPORTED_HOOKS = {
    "CheckpointHook": "the loop writes the checkpoints. Set train.checkpoint_every",
    "LoggerHook": "the loop logs. Set train.log_every, and a visualizer",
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


def hook_nodes(cfg: Mapping[str, Any]) -> list[tuple[str, Mapping[str, Any]]]:
    """Return path and config of the hooks of ``train.hooks``, and then of ``custom_hooks``."""
    own = (cfg.get("train") or {}).get("hooks", ())
    return [(f"train.hooks[{index}]", node) for index, node in enumerate(own)] + [
        (f"custom_hooks[{index}]", node)
        for index, node in enumerate(runner_settings(cfg).get("custom_hooks", ()))
        if node["type"] != "EMAHook"  # it is translated to train.ema
    ]


def build_hooks(cfg: Mapping[str, Any]) -> list[Any]:
    """Return the hooks of a config.

    Raises:
        ConfigError: the name or an argument of a hook is wrong, or it cannot work in our loop.
    """
    return [_build_hook(node, path, cfg) for path, node in hook_nodes(cfg)]


def _build_hook(node: Mapping[str, Any], path: str, cfg: Mapping[str, Any]) -> Any:
    name, stock = node["type"], registered_classes(MMENGINE_HOOKS)
    is_ours = not isinstance(name, str) or "/" in name or HOOKS.find(name) is not None
    if not is_ours and name not in stock:
        hint = did_you_mean(name, [*stock, *HOOKS.class_names()])
        raise ConfigError(f"{path}: there is no hook '{name}'.{hint}")
    cls = resolve(name, path, "hooks") if is_ours else stock[name]
    if not is_ours or path.startswith("custom_hooks"):
        _check_supported(cls, name, path)
    arguments = {key: value for key, value in node.items() if key != "priority"}
    if cls is EarlyStoppingHook:  # mmengine would guess the rule from the name
        arguments["rule"] = early_stopping.metric_rule(node, cfg, path)
    hook = (
        build(arguments, path, "hooks") if is_ours else build_class(MMENGINE_HOOKS, arguments, path)
    )
    if not isinstance(hook, Hook):
        raise ConfigError(f"{path}: {name} must be a subclass of mmengine.hooks.Hook.")
    if "priority" in node:
        try:
            hook.priority = get_priority(node["priority"])
        except KeyError, TypeError, ValueError:
            raise ConfigError(
                f"{path}: priority must be a number from 0 to 100, or a name such as 'HIGH' or "
                f"'LOW', not {node['priority']!r}."
            ) from None
    if isinstance(hook, EarlyStoppingHook):
        hook.strict = True  # a metric without data is then an error, not a warning
        hook.node = node
    return hook


def _check_supported(cls: Any, name: str, path: str) -> None:
    """Raise ConfigError for a hook that needs mmengine's loops, or duplicates our loop's work."""
    if not (isinstance(cls, type) and issubclass(cls, Hook)):
        return
    for base, reason in UNSUPPORTED_HOOKS.items():
        if issubclass(cls, getattr(mmengine_hooks, base)):
            raise ConfigError(f"{path}: {name} is not supported, as {reason}.")
    for method in NEVER_CALLED if path.startswith("custom_hooks") else ():
        if getattr(cls, method) is not getattr(Hook, method):
            raise ConfigError(
                f"{path}: {name}.{method} would never be called, as the metrics are not computed "
                "in a loop of mmengine. Use after_val_epoch or after_train."
            )


def save_hook_state(runner: Any, model: Mapping[str, Any], iteration: int) -> dict[str, Any]:
    """Call ``before_save_checkpoint``, and return the plain data that the hooks add."""
    state: dict[str, Any] = {"meta": {"epoch": 0, "iter": iteration}, "state_dict": dict(model)}
    runner.call_hook("before_save_checkpoint", checkpoint=state)
    state.pop("state_dict", None)
    for node in [each for each in (state.get("meta"), state) if isinstance(each, dict)]:
        for key in [key for key in node if not _is_plain(node[key])]:
            del node[key]
            message = (
                "'{key}', which a hook has added, is left out of the checkpoint, as that could not "
                "be read safely. Add only tensors, numbers, strings, lists and dicts."
            )
            warn(Finding("unsafe_hook_state", message, key=key))
    return {**state, "early_stopping": early_stopping.save_state(runner)}


def _is_plain(value: Any) -> bool:
    try:
        torch.save(value, file := io.BytesIO())
        file.seek(0)
        torch.load(file, weights_only=True)
    except Exception:
        return False
    return True


def load_hook_state(runner: Any, checkpoint: Mapping[str, Any]) -> None:
    """Call ``after_load_checkpoint`` with what :func:`save_hook_state` has returned."""
    if "hooks" not in checkpoint:
        return
    state = {"meta": {"epoch": 0, "iter": checkpoint["iteration"]}, **checkpoint["hooks"]}
    saved_nodes = [node for _, node in hook_nodes(json.loads(checkpoint["config"]))]
    early_stopping.load_state(runner, state.pop("early_stopping", ()), saved_nodes)
    runner.call_hook(
        "after_load_checkpoint", checkpoint={**state, "state_dict": checkpoint["model"]}
    )
