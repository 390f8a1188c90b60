"""The earlier versions of two shipped configs, with which their runs resume.

``keypointgan_puppets`` lacked ``losses/frame_difference`` and had another critic. Later it had
another weight in that loss, and both it and its regressor had longer schedules.
``discovery_frames`` had no second view, and used more frames.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from copy import deepcopy
from functools import reduce
from operator import getitem
from typing import Any

from registry._compat.configs import translate_config
from registry._compat.tables import REGRESSOR_TRAIN
from registry.config.files import SHIPPED_CONFIG_DIR
from registry.config.init_from import flatten
from registry.config.loader import load_config
from registry.config.options import rescale_lr_schedule

ADDED_LOSS = "frame_difference"
MOVING_WEIGHT = f"losses.{ADDED_LOSS}.moving_weight"
ITERATIONS = "train.iterations"
SCHEDULE = "train.lr_factors"
MUON = "train.muon"
# key -> its value in a stored run, and the one that the same command gives now; None if missing
Retuning = Mapping[str, tuple[Any, Any]]
RETUNED_PUPPETS: Retuning = {
    ITERATIONS: (800, 480),
    MUON: (5.0, 10.0),
    SCHEDULE: ([[200, 1.0], [800, 0.02]], [[120, 1.0], [480, 0.02]]),
    MOVING_WEIGHT: (None, 0.25),
}
RETUNED_REGRESSOR: Retuning = {f"train.{key}": pair for key, pair in REGRESSOR_TRAIN.items()}
# In 0.6.0, the regressor kept the settings for Muon under any other optimizer.
REGRESSOR_WITHOUT_MUON: Retuning = {
    key: (for_muon, for_adam) for key, (for_adam, for_muon) in RETUNED_REGRESSOR.items()
}
# These tell the release of a run; the others may match by chance.
DISTINCTIVE_KEYS = (MUON, SCHEDULE, MOVING_WEIGHT)


def _may_be_on_puppets(cfg: Mapping[str, Any]) -> bool:
    """Return whether a config may derive from ``keypointgan_puppets`` or its regressor."""
    if _is_regressor(cfg) or ADDED_LOSS in (cfg.get("losses") or {}):
        return True
    given = _settings(cfg)
    return any(given.get(key) == RETUNED_PUPPETS[key][1] for key in DISTINCTIVE_KEYS)


def _is_regressor(cfg: Mapping[str, Any]) -> bool:
    return bool((cfg.get("model") or {}).get("type") == "pipelines/pose_autoencoder")


def with_former_settings(cfg: Mapping[str, Any], stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return ``cfg`` with each former setting that the run has and no option has changed."""
    if not _may_be_on_puppets(cfg):
        return cfg
    given = _settings(cfg)
    saved = _settings(stored)
    distinctive = set(DISTINCTIVE_KEYS)
    if not _is_regressor(cfg):
        retuning = RETUNED_PUPPETS
    elif given.get(MUON) or saved.get(MUON):
        retuning = RETUNED_REGRESSOR
    else:
        retuning = REGRESSOR_WITHOUT_MUON
        distinctive.add("train.batch_size")  # param_scheduler may have replaced the schedule
    changes = _former_values(retuning, given, saved)
    if distinctive.isdisjoint(changes):
        return cfg
    restored = {**cfg, "train": dict(cfg["train"]), "losses": deepcopy(cfg["losses"])}
    for key, value in changes.items():
        *path, last = key.split(".")
        section = reduce(getitem, path, restored)
        if value is None:
            del section[last]
        else:
            section[last] = value
    return restored


def _former_values(
    retuning: Retuning, given: Mapping[str, Any], saved: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the settings in which a command and its stored run differ only by a retuning."""
    keys = [key for key, pair in retuning.items() if (saved.get(key), given.get(key)) == pair]
    values = {key: saved.get(key) for key in keys}
    if SCHEDULE not in values and ITERATIONS in given and ITERATIONS in saved:
        former, current = retuning[SCHEDULE]
        was_stretched = saved.get(SCHEDULE) == _stretched(former, saved[ITERATIONS])
        is_stretched = given.get(SCHEDULE) == _stretched(current, given[ITERATIONS])
        if was_stretched and is_stretched:
            values[SCHEDULE] = _stretched(former, given[ITERATIONS])
    return {key: value for key, value in values.items() if value != given.get(key)}


def _stretched(schedule: list[list[float]], iterations: int) -> Any:
    """Return a schedule that ends with its run, as the option ``train.iterations`` changes it."""
    end, _ = schedule[-1]
    train = {"iterations": iterations, "lr_factors": schedule}
    rescale_lr_schedule(train, {"iterations": end})
    return train["lr_factors"]


def _settings(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return the train section and the losses by dotted keys, with values as JSON stores them."""
    sections = {name: cfg.get(name) or {} for name in ("train", "losses")}
    return dict(flatten(json.loads(json.dumps(sections))))


def _has_second_view(cfg: Mapping[str, Any]) -> bool:
    """Return whether a config has the loss that 0.4.0 added to ``discovery_frames``."""
    loss = (cfg.get("losses") or {}).get("equivariance") or {}
    is_discovery = (cfg.get("model") or {}).get("type") == "pipelines/feature_reconstruction"
    return is_discovery and bool(loss.get("optional"))


def without_second_view(cfg: Mapping[str, Any], stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return ``discovery_frames`` as 0.3.0 had it if a stored run is of that; else ``cfg``."""
    if not _has_second_view(cfg) or "equivariance" in (stored.get("losses") or {}):
        return cfg
    shipped = load_config(SHIPPED_CONFIG_DIR / "discovery_frames.py")["data"]
    data, stored_data = dict(cfg["data"]), stored.get("data") or {}
    for key in ("transforms", "train_size"):
        if data.get(key) == shipped[key]:  # no option has changed it
            del data[key]
            data |= {key: stored_data[key]} if key in stored_data else {}
    losses = {name: loss for name, loss in cfg["losses"].items() if name != "equivariance"}
    return {**cfg, "losses": losses, "data": data}


def with_stored_recipe(cfg: Mapping[str, Any], stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return ``cfg`` with the values of such a run wherever no option has changed the config.

    For any other run or config, return ``cfg`` itself.

    Args:
        cfg, stored: resolved configs of the command and of its checkpoint.
    """
    if not _may_be_on_puppets(cfg):
        return cfg
    stored = translate_config(stored)
    shipped = load_config(SHIPPED_CONFIG_DIR / "keypointgan_puppets.py")
    same_parts = stored["model"].keys() == cfg["model"].keys() == shipped["model"].keys()
    same_losses = stored["losses"].keys() == cfg["losses"].keys() - {ADDED_LOSS}
    if not (same_parts and same_losses and ADDED_LOSS in cfg["losses"]):
        return with_former_settings(cfg, stored)
    keys = ("critic_width", "model", "losses", "train")
    return {**cfg, **{key: _merge(cfg[key], shipped[key], stored[key]) for key in keys}}


def _merge(given: Any, default: Any, stored: Any) -> Any:
    """Return ``stored`` with the changes that lead from ``default`` to ``given``."""
    if not all(isinstance(node, Mapping) for node in (given, default, stored)):
        return stored if given == default else given
    changed = [key for key in given if key not in default or given[key] != default[key]]
    return {**stored, **{k: _merge(given[k], default.get(k), stored.get(k)) for k in changed}}
