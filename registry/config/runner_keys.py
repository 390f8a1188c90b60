"""The top-level keys of mmengine's Runner: which of them work here, and how they meet ``train``.

Some say what a key of ``train`` says too. Of the two, the one that a child or an option sets later
holds; to name both in one file is an error.
"""

from collections.abc import Collection, Mapping
from contextlib import suppress
from copy import deepcopy
from typing import Any

from registry.errors import ConfigError, did_you_mean

DICT_KEYS = ("optim_wrapper", "visualizer")
RUNNER_KEYS = (*DICT_KEYS, "param_scheduler", "custom_hooks", "find_unused_parameters")
# key -> what to do instead
UNSUPPORTED_KEYS = {
    "train_cfg": "Set train.iterations and train.evaluate_every",
    "default_hooks": "Set train.log_every and train.checkpoint_every",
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
    "resume": "Give --resume, or resume=True in Python",
    "launcher": "Give --launcher",
    "load_from": "Set train.init=dict(pipeline='FILE.pth')",
    "compile": "Set train.compile",
    "sync_bn": "Set train.sync_batch_norm",
    "activation_checkpointing": "Set train.checkpointing",
    "default_scope": "Remove it; our registries have no scopes",
    "model_wrapper_cfg": "Of its settings, find_unused_parameters works at the top level",
    "env_cfg": "Remove it; train.cudnn_benchmark replaces its cudnn_benchmark",
    **dict.fromkeys(("log_processor", "log_level", "experiment_name"), "Remove it"),
    **dict.fromkeys(("data_preprocessor", "efficient_conv_bn_eval", "runner_type"), "Remove it"),
}
OPTIM_WRAPPER_KEYS = ("type", "optimizer", "paramwise_cfg", "clip_grad", "dtype")
EMA_MOMENTUM = 0.0002  # the default of mmengine's EMAHook


def unsupported_key_error(key: str) -> ConfigError:
    """Return the error for one of ``UNSUPPORTED_KEYS``."""
    return ConfigError(f"mmengine's key '{key}' has no effect here. {UNSUPPORTED_KEYS[key]}.")


def as_list(node: Any) -> list[Any]:
    """Return a list of dicts, for which mmengine also takes a single dict or None."""
    return list(node) if isinstance(node, (list, tuple)) else [node] if node else []


def runner_settings(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return those of mmengine's keys that are well formed; `check_runner_keys` names the others.

    So the model of a saved run opens whatever these keys hold.
    """
    settings = {}
    for key in filter(cfg.get, RUNNER_KEYS):
        with suppress(ConfigError):
            settings[key] = _parse_setting(key, cfg[key])
    return settings


def _parse_setting(key: str, value: Any) -> Any:
    if key in DICT_KEYS and not isinstance(value, Mapping):
        raise ConfigError(f"{key} must be a dict, not {value!r}.")
    if key == "find_unused_parameters" and value not in (0, 1):
        raise ConfigError(f"{key} must be True or False, not {value!r}.")
    if key not in ("param_scheduler", "custom_hooks"):
        return value
    for index, node in enumerate(as_list(value)):
        check_has_type(node, path := f"{key}[{index}]")
        if node["type"] == "EMAHook":
            _check_ema_hook(node, path)
        elif key == "param_scheduler":
            _check_scheduler(node, path)
    return as_list(value)


def train_overrides(settings: Mapping[str, Any]) -> dict[str, tuple[str, Any]]:
    """Return the keys of ``train`` that mmengine's keys decide: key -> their path, its value.

    The value is None for a setting that mmengine's own classes take over.

    Args:
        settings: see :func:`runner_settings`.
    """
    overrides: dict[str, tuple[str, Any]] = {}
    wrapper = settings.get("optim_wrapper", {})
    if optimizer := _as_dict(wrapper.get("optimizer")):
        overrides["muon"] = "optim_wrapper.optimizer", None
        for key in ("betas", "weight_decay"):
            overrides[key] = "optim_wrapper.optimizer" + f".{key}" * (key in optimizer), None
        if "lr" in optimizer:
            overrides["lr"] = "optim_wrapper.optimizer.lr", optimizer["lr"]
    if wrapper.get("clip_grad"):
        keys = ("clip", "clip_each", "clip_largest")
        overrides |= dict.fromkeys(keys, ("optim_wrapper.clip_grad", None))
    if wrapper.get("type") == "AmpOptimWrapper":
        overrides["amp"] = "optim_wrapper.type", True
    if settings.get("param_scheduler"):
        overrides["lr_factors"] = "param_scheduler", None
    for hook in settings.get("custom_hooks", ()):
        if hook["type"] == "EMAHook":
            overrides["ema"] = "custom_hooks.EMAHook", 1 - hook.get("momentum", EMA_MOMENTUM)
    return overrides


def effective_train_section(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return the section ``train`` with the values that mmengine's keys give it."""
    overrides = train_overrides(runner_settings(cfg))
    values = {key: value for key, (_, value) in overrides.items() if value is not None}
    return {**(cfg.get("train") or {}), **values}


def keep_later_settings(
    cfg: dict[str, Any], earlier: Mapping[str, Any], named: Collection[str] = ()
) -> None:
    """Of a key of ``train`` and one of mmengine for the same thing, remove the earlier one.

    Args:
        cfg: a config with the changes of a child or of an option; changed in place.
        earlier: the config before these changes.
        named: keys of ``train`` that the changes name, even if with the same value.
    """
    train, earlier_train = _as_dict(cfg.get("train")), _as_dict(earlier.get("train"))
    before, after = runner_settings(earlier), runner_settings(cfg)
    overridden = train_overrides(before)
    for key, (path, _) in train_overrides(after).items():
        is_named = key in named or key not in earlier_train or train.get(key) != earlier_train[key]
        is_changed = key not in overridden or _get_path(before, path) != _get_path(after, path)
        if key in train and is_changed and not is_named:
            del cfg["train"][key]
        elif key in train and is_named and not is_changed:
            _remove_counterpart(cfg, key)


def _get_path(node: Any, path: str) -> Any:
    for key in path.split("."):
        if isinstance(node, list):  # of hooks
            return [hook for hook in node if hook["type"] == key]
        node = _as_dict(node).get(key)
    return deepcopy(node)


def _remove_counterpart(cfg: dict[str, Any], key: str) -> None:
    """Let a key of ``train`` hold: remove what mmengine's keys say about it, or move it there."""
    wrapper = cfg.get("optim_wrapper", {})
    if key in ("lr", "betas", "weight_decay"):
        wrapper["optimizer"][key] = cfg["train"].pop(key)
    elif key == "clip":
        del wrapper["clip_grad"]
    elif key == "amp":
        cfg["optim_wrapper"] = {k: v for k, v in wrapper.items() if k not in ("type", "dtype")}
    elif key == "lr_factors":
        del cfg["param_scheduler"]
    elif key == "ema":
        hooks = as_list(cfg["custom_hooks"])
        cfg["custom_hooks"] = [hook for hook in hooks if _as_dict(hook).get("type") != "EMAHook"]


def check_runner_keys(cfg: Mapping[str, Any]) -> None:
    """Check the form of mmengine's keys; their classes are checked when they are built.

    Raises:
        ConfigError: a setting is malformed, would be ignored, or conflicts with ``train``.
    """
    settings = {key: _parse_setting(key, cfg[key]) for key in filter(cfg.get, RUNNER_KEYS)}
    _check_optim_wrapper(settings.get("optim_wrapper", {}))
    for key, (path, _) in train_overrides(settings).items():
        if _as_dict(cfg.get("train")).get(key):
            raise ConfigError(f"train.{key} and {path} set the same thing. Keep only one of them.")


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
