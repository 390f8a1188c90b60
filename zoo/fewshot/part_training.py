"""Train the config of one part with the runner, and keep only that part's weights."""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from torch import Tensor

from registry.config.loader import load_config
from registry.io import checkpoint
from registry.training.resume_checks import config_difference
from registry.training.runner import train

Weights = Mapping[str, Tensor]


def train_part(cfg: Mapping[str, Any], folder: Path, part: str, initial: Weights | None) -> Weights:
    """Train or resume a config, and return the weights of one module of its model.

    Call :func:`discard_checkpoint` once they are saved elsewhere.

    Args:
        cfg: resolved config.
        folder: of the run.
        part: dotted name of the module.
        initial: the weights that the module starts from; None for new ones.

    Raises:
        ConfigError: the config, its data or ``initial`` is wrong.
        Interrupted: Ctrl-C; the same call resumes.
    """
    options: dict[str, Any] = {"train.measure_images": False}
    if initial is not None:
        init = _init_folder(folder)
        init.mkdir(parents=True, exist_ok=True)
        weights = {f"pipeline.{part}.{key}": value for key, value in initial.items()}
        checkpoint.save({"iteration": 0, "model": weights}, init / "last.pth")
        options["train.init"] = {**cfg["train"].get("init", {}), part: init.name}
    cfg, last = load_config(cfg, options), folder / "last.pth"
    # These runs are short, so one that cannot resume, as in a moved project, begins again.
    if last.is_file():
        saved = json.loads(checkpoint.load(last)["config"])
        if config_difference(saved, cfg, whole_run=True):
            last.unlink()
    module = train(cfg, folder, resume="auto").evaluated().get_submodule(part)
    return {key: value.cpu() for key, value in module.state_dict().items()}


def discard_checkpoint(folder: Path) -> None:
    """Delete what :func:`train_part` needed only to resume; it may hold a whole backbone."""
    (folder / "last.pth").unlink(missing_ok=True)
    if (init := _init_folder(folder)).is_dir():
        (init / "last.pth").unlink(missing_ok=True)
        if not any(init.iterdir()):
            init.rmdir()


def _init_folder(folder: Path) -> Path:
    return folder.with_name(f"{folder.name}_init")
