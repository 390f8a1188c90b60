"""Start a run from installed weights, where its authors offer the result of its first stage."""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from mmengine.dist import all_gather_object

from registry.config import init_from
from registry.config.loader import load_config
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.runtime.distributed import log_rank_zero
from registry.training.resume_checks import RUNTIME_SETTINGS
from registry.training.work_dir import find_resume_checkpoint
from zoo.catalog import index
from zoo.catalog.entry import Entry
from zoo.catalog.missing_weights import convert_command, pull_command
from zoo.models.installed import store

# An init config may differ in these from the shipped one, and still ask for the same weights.
IMMATERIAL_KEYS = (
    *("data.prior.root", "data.train.root", "data.workers", "train.seed"),
    *(f"train.{key}" for key in RUNTIME_SETTINGS),
)


def with_installed_start(cfg: dict[str, Any], work_dir: Path, resume: str | None) -> dict[str, Any]:
    """Return a config whose ``train.init`` names installed entries in place of their configs.

    This concerns the entries whose ``checkpoint`` has ``replaces_training``. A run that is resumed
    keeps the start that it had. All processes of a distributed run must make this call.

    Args:
        cfg: resolved config.
        work_dir, resume: as for :func:`registry.train`.

    Raises:
        ConfigError: the folder holds another run, or the nodes have different weights installed.
    """
    for name, init_cfg in cfg.get("origins", {}).items():
        entry = index.all_entries().get(name.replace("_", "-"))
        init_dir = work_dir.parent / name
        if entry is None or not entry.checkpoint.get("replaces_training"):
            nested = with_installed_start(init_cfg, init_dir, "auto")
            cfg = {**cfg, "origins": {**cfg["origins"], name: nested}}
        elif file := find_resume_checkpoint(work_dir, resume):
            if entry.name in _stored_sources(file):
                cfg = _replace_source(cfg, name, entry.name)
        elif _takes_installed(entry, init_cfg, init_dir, resuming=resume is not None):
            cfg = _replace_source(cfg, name, entry.name)
    return cfg


def _stored_sources(file: Path) -> list[str]:
    state = checkpoint.load(file)
    with suppress(ValueError, KeyError, AttributeError, RecursionError):  # resuming reports these
        return init_from.init_sources(json.loads(state["config"]))
    return []


def _takes_installed(
    entry: Entry, init_cfg: Mapping[str, Any], init_dir: Path, *, resuming: bool
) -> bool:
    """Decide whether a run without a checkpoint starts from an entry, and tell the user."""
    [entry] = store.with_installed([entry])
    changed = _changed_keys(init_cfg, entry)
    last = init_dir / "last.pth"
    obstacle = ""
    if changed:
        obstacle = f"this run changes its {changed[0]}"
    elif resuming and last.is_file():
        obstacle = f"--resume keeps the start in {init_dir}"
    command = pull_command(entry) or convert_command(entry)
    if not obstacle and len(set(all_gather_object(entry.digest))) > 1:
        raise ConfigError(
            f"train.init: the nodes do not have the same weights of {entry.name}. Run `{command}` "
            "on each, or set KEYPOINT_ZOO_HOME to a folder that they share."
        )
    if entry.weights == "installed":
        verdict = f"is not used, since {obstacle}" if obstacle else "gives the initial weights"
        log_rank_zero(f"train.init: the installed {entry.name} ({entry.origin}) {verdict}")
        return not obstacle
    steps = init_cfg["train"]["iterations"]
    is_finished = last.is_file() and checkpoint.load(last).get("iteration") == steps
    if not is_finished and all(key.startswith("train.") for key in changed):
        log_rank_zero(
            f"train.init: the authors offer the result of {init_dir.name}. To skip its {steps:,} "
            f"steps, stop, run `{command}`, and start again without --resume."
        )
    return False


def _changed_keys(init_cfg: Mapping[str, Any], entry: Entry) -> list[str]:
    """Return the keys by which an init config would learn something else than the entry's."""
    assert entry.config is not None
    shipped = dict(init_from.flatten(load_config(entry.config, entry.options)))
    actual = dict(init_from.flatten(init_cfg))
    keys = [key for key in shipped | actual if "." in key and key not in IMMATERIAL_KEYS]
    return [key for key in keys if shipped.get(key) != actual.get(key)]


def _replace_source(cfg: dict[str, Any], old: str, new: str) -> dict[str, Any]:
    init = dict(cfg["train"]["init"])
    for part, reference in init.items():
        if init_from.split_reference(reference)[0] == old:
            init[part] = new + reference.removeprefix(old)
    replaced = {**cfg, "train": {**cfg["train"], "init": init}}
    origins = {name: each for name, each in replaced.pop("origins").items() if name != old}
    return {**replaced, "origins": origins} if origins else replaced
