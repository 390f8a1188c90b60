"""The top-level keys of mmengine's Runner: which of them work here, and how they meet ``train``.

Some say what a key of ``train`` says too. Such a key replaces a value of ``train`` that the config
has only inherited; to name both is an error.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from difflib import get_close_matches
from typing import Any

from registry.errors import ConfigError, did_you_mean

RUNNER_KEYS = ("optim_wrapper", "param_scheduler", "custom_hooks", "default_hooks", "visualizer")
# key -> what to do instead
UNSUPPORTED_KEYS = {
    "train_cfg": "Set train.iterations and train.evaluate_every",
    "train_dataloader": "Set data.train, train.batch_size and data.workers",
    "val_dataloader": "Set data.val",
    "test_dataloader": "Set data.test",
    **dict.fromkeys(("val_cfg", "test_cfg"), "Set the section 'evaluate'"),
    **dict.fromkeys(("val_evaluator", "test_evaluator"), "Set evaluate.metrics"),
    "optimizer": "Write optim_wrapper = dict(optimizer=...)",
    "vis_backends": "Write visualizer = dict(vis_backends=...)",
    "auto_scale_lr": "Set the learning rate for your batch size",
    "randomness": "Set train.seed",
    "work_dir": "Give --work-dir, or the argument work_dir in Python",
    "resume": "Give --resume, or resume='auto' in Python",
    "launcher": "Give --launcher",
    "load_from": "Set train.init=dict(pipeline='FILE.pth')",
    "compile": "Set train.compile",
    "sync_bn": "Set train.sync_batch_norm",
    "activation_checkpointing": "Set train.checkpointing",
    "default_scope": "Remove it; our registries have no scopes",
    **dict.fromkeys(("model_wrapper_cfg", "find_unused_parameters", "env_cfg"), "Remove it"),
    **dict.fromkeys(("log_processor", "log_level", "experiment_name"), "Remove it"),
    **dict.fromkeys(("data_preprocessor", "efficient_conv_bn_eval", "runner_type"), "Remove it"),
}
OPTIM_WRAPPER_KEYS = ("type", "optimizer", "paramwise_cfg", "clip_grad", "dtype")
# The loop does the work of these hooks: name -> its class, and the key that its interval sets.
DEFAULT_HOOKS = {
    "runtime_info": ("RuntimeInfoHook", None),
    "timer": ("IterTimerHook", None),
    "sampler_seed": ("DistSamplerSeedHook", None),
    "param_scheduler": ("ParamSchedulerHook", None),
    "logger": ("LoggerHook", "log_every"),
    "checkpoint": ("CheckpointHook", "checkpoint_every"),
}
EMA_MOMENTUM = 0.0002  # the default of mmengine's EMAHook


def unsupported_key_error(key: str) -> ConfigError:
    """Return the error for one of ``UNSUPPORTED_KEYS``."""
    return ConfigError(f"mmengine's key '{key}' has no effect here. {UNSUPPORTED_KEYS[key]}.")


def as_list(node: Any) -> list[Any]:
    """Return a list of dicts, for which mmengine also takes a single dict or None."""
    return list(node) if isinstance(node, (list, tuple)) else [node] if node else []


def train_overrides(cfg: Mapping[str, Any]) -> dict[str, tuple[str, Any]]:
    """Return the keys of ``train`` that mmengine's keys decide: key -> their key, its value.

    The value is None for a setting that mmengine's own classes take over.
    """
    overrides: dict[str, tuple[str, Any]] = {}
    wrapper = _as_dict(cfg.get("optim_wrapper"))
    if optimizer := _as_dict(wrapper.get("optimizer")):
        keys = ("betas", "weight_decay", "muon")
        overrides |= dict.fromkeys(keys, ("optim_wrapper.optimizer", None))
        if "lr" in optimizer:
            overrides["lr"] = "optim_wrapper.optimizer.lr", optimizer["lr"]
    if wrapper.get("clip_grad"):
        keys = ("clip", "clip_each", "clip_largest")
        overrides |= dict.fromkeys(keys, ("optim_wrapper.clip_grad", None))
    if wrapper.get("type") == "AmpOptimWrapper":
        overrides["amp"] = "optim_wrapper.type", True
    if cfg.get("param_scheduler"):
        overrides["lr_factors"] = "param_scheduler", None
    for name, hook in _as_dict(cfg.get("default_hooks")).items():
        key = DEFAULT_HOOKS.get(name, ("", None))[1]
        if key and (hook is None or "interval" in _as_dict(hook)):
            interval = 0 if hook is None or hook["interval"] == -1 else hook["interval"]
            overrides[key] = f"default_hooks.{name}", interval
    for hook in map(_as_dict, as_list(cfg.get("custom_hooks"))):
        if hook.get("type") == "EMAHook":
            momentum = hook.get("momentum", EMA_MOMENTUM)
            is_number = isinstance(momentum, (int, float))
            overrides["ema"] = "the EMAHook of custom_hooks", 1 - momentum if is_number else None
    return overrides


def effective_train_section(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return the section ``train`` with the values that mmengine's keys give it."""
    values = {key: value for key, (_, value) in train_overrides(cfg).items() if value is not None}
    return {**(cfg.get("train") or {}), **values}


def drop_replaced_settings(
    cfg: dict[str, Any], inherited: Mapping[str, Any], named: Collection[str] = ()
) -> None:
    """Remove the inherited keys of ``train`` that a newly given key of mmengine replaces.

    Args:
        cfg: the config with its changes; changed in place.
        inherited: the config before these changes.
        named: keys of ``train`` that the changes name, even if with the same value.
    """
    train, inherited_train = _as_dict(cfg.get("train")), _as_dict(inherited.get("train"))
    for key in train_overrides(cfg).keys() - train_overrides(inherited).keys() - set(named):
        if key in train and key in inherited_train and train[key] == inherited_train[key]:
            del cfg["train"][key]


def find_conflict(cfg: Mapping[str, Any]) -> str:
    """Return a message if a key of ``train`` and one of mmengine set the same thing, else ''."""
    train = _as_dict(cfg.get("train"))
    for key, (other, _) in train_overrides(cfg).items():
        if train.get(key):
            return f"train.{key} and {other} set the same thing. Keep only one of them."
    return ""


def check_runner_keys(cfg: Mapping[str, Any]) -> None:
    """Check the form of mmengine's keys; their classes are checked when they are built.

    Raises:
        ConfigError: a setting is malformed, would be ignored, or conflicts with ``train``.
    """
    for key in cfg.keys() - {*RUNNER_KEYS}:
        if isinstance(cfg[key], list) and get_close_matches(key, RUNNER_KEYS, cutoff=0.95):
            raise ConfigError(f"nothing reads '{key}'.{did_you_mean(key, RUNNER_KEYS)}")
    for key in ("optim_wrapper", "default_hooks", "visualizer"):
        if not isinstance(cfg.get(key) or {}, Mapping):
            raise ConfigError(f"{key} must be a dict, not {cfg[key]!r}.")
    for key in ("param_scheduler", "custom_hooks"):
        for index, node in enumerate(as_list(cfg.get(key))):
            check_has_type(node, f"{key}[{index}]")
            if node["type"] == "EMAHook":
                _check_ema_hook(node, f"{key}[{index}]")
            elif key == "param_scheduler":
                _check_scheduler(node, f"{key}[{index}]")
    _check_optim_wrapper(cfg.get("optim_wrapper") or {})
    for name, hook in (cfg.get("default_hooks") or {}).items():
        _check_default_hook(name, hook, bool(cfg.get("param_scheduler")))
    if conflict := find_conflict(cfg):
        raise ConfigError(conflict)


def check_has_type(node: Any, path: str) -> None:
    """Raise ConfigError unless a node is a dict whose ``type`` is a string."""
    if not isinstance(node, Mapping) or not isinstance(node.get("type"), str):
        raise ConfigError(f"{path} must be a dict with a 'type', not {node!r}.")


def check_keys(node: Mapping[str, Any], known: Collection[str], path: str) -> None:
    """Raise ConfigError for a key of a node that is not a known one."""
    for key in node:
        if key not in known:
            raise ConfigError(f"{path}: '{key}' is not supported.{did_you_mean(key, known)}")


def _as_dict(node: Any) -> Mapping[str, Any]:
    return node if isinstance(node, Mapping) else {}  # check_runner_keys reports anything else


def _check_optim_wrapper(wrapper: Mapping[str, Any]) -> None:
    count = wrapper.get("accumulative_counts", 1)
    if count != 1:
        raise ConfigError(
            "optim_wrapper.accumulative_counts is not supported, as a run could not resume "
            f"between two optimizer steps. Multiply train.batch_size by {count}, and set "
            f"train.micro_batches={count}."
        )
    check_keys(wrapper, (*OPTIM_WRAPPER_KEYS, "accumulative_counts"), "optim_wrapper")
    kind = wrapper.get("type", "OptimWrapper"), wrapper.get("dtype")
    if kind not in (("OptimWrapper", None), ("AmpOptimWrapper", "bfloat16")):
        raise ConfigError(
            f"optim_wrapper: {kind[0]} with dtype={kind[1]!r} is not supported. Use OptimWrapper, "
            "or AmpOptimWrapper with dtype='bfloat16'."
        )
    if isinstance(optimizer := wrapper.get("optimizer"), Mapping) and set(optimizer) == {"lr"}:
        raise ConfigError("optim_wrapper.optimizer has no 'type'. Give one, or set train.lr.")
    if "optimizer" in wrapper:
        check_has_type(wrapper["optimizer"], "optim_wrapper.optimizer")
    for key in ("paramwise_cfg", "clip_grad"):
        if not isinstance(wrapper.get(key) or {}, Mapping):
            raise ConfigError(f"optim_wrapper.{key} must be a dict, not {wrapper[key]!r}.")


def _check_scheduler(node: Mapping[str, Any], path: str) -> None:
    if "Plateau" in node["type"]:
        raise ConfigError(
            f"{path}: {node['type']} is not supported, as it steps by epoch and training here "
            "counts iterations. Use a fixed schedule, such as CosineAnnealingLR."
        )
    if node.get("by_epoch", True) or node.get("convert_to_iter_based"):
        raise ConfigError(
            f"{path}: {node['type']} counts epochs, but training here has only iterations. Set "
            "by_epoch=False, without convert_to_iter_based, and give its steps in iterations."
        )


def _check_ema_hook(node: Mapping[str, Any], path: str) -> None:
    check_keys(node, ("type", "momentum", "priority"), f"{path} (EMAHook)")
    momentum = node.get("momentum", EMA_MOMENTUM)
    if not isinstance(momentum, float) or not 0 < momentum < 1:
        raise ConfigError(f"{path}: momentum must be between 0 and 1, not {momentum!r}.")


def _check_default_hook(name: str, hook: Any, has_scheduler: bool) -> None:
    path = f"default_hooks.{name}"
    check_keys({name: hook}, DEFAULT_HOOKS, "default_hooks")
    class_name, train_key = DEFAULT_HOOKS[name]
    if hook is None:
        if name == "param_scheduler" and has_scheduler:
            raise ConfigError(f"{path} is None, so param_scheduler has no effect. Remove both.")
        return
    if not isinstance(hook, Mapping) or hook.get("type", class_name) != class_name:
        raise ConfigError(
            f"{path} can only be dict(type='{class_name}'). List other hooks in custom_hooks."
        )
    by_epoch = {"logger": "log_metric_by_epoch", "checkpoint": "by_epoch"}.get(name)
    check_keys(hook, ["type", "interval", by_epoch] if by_epoch else ["type"], path)
    # mmengine's CheckpointHook counts epochs unless it is told otherwise
    if train_key and hook.get(by_epoch, name == "checkpoint" and hook.get("interval", -1) != -1):
        raise ConfigError(
            f"{path} counts epochs, but training here has only iterations. Set {by_epoch}=False, "
            "and give its interval in iterations."
        )
