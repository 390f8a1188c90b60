"""Give options that were written for earlier releases the effect that they had there."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import deepcopy
from pathlib import Path
from typing import Any

from registry._compat import configs as compat
from registry._compat.tables import REGRESSOR, VARIABLES
from registry.config.edits import Edit
from registry.config.files import SHIPPED_CONFIG_DIR, read_config
from registry.config.overrides import apply_options
from registry.config.runner_keys import runner_settings
from registry.errors import ConfigError


def translate_variables(
    options: Mapping[str, Any], source: Path | Mapping[str, Any], data: Path | None
) -> Mapping[str, Any]:
    """Return the options with the current names of top-level variables."""
    if VARIABLES.keys().isdisjoint(options):
        return options
    assigned = {key for file in (source, data) if file is not None for key in read_config(file, {})}
    renames = {old: new for old, new in VARIABLES.items() if old not in assigned}
    for old, new in renames.items():
        if old in options and new in options:
            raise ConfigError(
                f"--cfg-options: '{old}' is the former name of '{new}'. Give only '{new}'."
            )
    return {renames.get(key, key): value for key, value in options.items()}


def without_regressors_muon(
    cfg: dict[str, Any], files: Sequence[Path], edits: Sequence[Edit], options: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the puppets' regressor with its settings for Adam, if it will train without Muon."""
    if not _replaces_regressors_muon(cfg, files, options):
        return cfg
    written = {key for edit in edits for key in edit.written}
    return compat.with_adam_settings(cfg, written, warns=not files and not options)


def _replaces_regressors_muon(
    cfg: dict[str, Any], files: Sequence[Path], options: Mapping[str, Any]
) -> bool:
    """Return whether a config comes from the puppets' regressor, and will train without Muon."""
    if files:
        is_regressor = any(
            file.resolve() == SHIPPED_CONFIG_DIR / f"{REGRESSOR}.py" for file in files
        )
    else:
        is_regressor = compat.has_regressors_muon(cfg)
    if not is_regressor or "train" in options or "train" not in cfg:
        return False
    final, _ = apply_options(deepcopy(cfg), options)
    optimizer = runner_settings(final).get("optim_wrapper", {}).get("optimizer")
    return bool(optimizer or final["train"].get("fsdp") or not final["train"].get("muon"))
