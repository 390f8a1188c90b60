"""Train the config of one part with the runner, and keep only that part's weights."""

from __future__ import annotations

import json
import math
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

from torch import Tensor

from components.data.formats.csv_tables import write_csv
from components.data.formats.labels import make_labels
from registry.config.loader import load_config
from registry.io import checkpoint
from registry.training.resume_checks import config_difference
from registry.training.runner import train
from registry.type_aliases import Array

Weights = Mapping[str, Tensor]


def train_part(
    cfg: Mapping[str, Any],
    folder: Path,
    part: str,
    initial: Weights | None,
    trial_step: bool = True,
) -> Weights:
    """Train or resume a config, and return the weights of one module of its model.

    Call :func:`discard_checkpoint` once they are saved elsewhere.

    Args:
        cfg: resolved config.
        folder: of the run.
        part: dotted name of the module.
        initial: the weights that the module starts from; None for new ones.
        trial_step: as in ``registry.train``.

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
    job = train(cfg, folder, resume="auto", trial_step=trial_step)
    module = job.evaluated().get_submodule(part)
    return {key: value.cpu() for key, value in module.state_dict().items()}


def length_options(
    cfg: Mapping[str, Any], iterations: float, batch_factor: int = 1, lr_factor: float = 1.0
) -> dict[str, Any]:
    """Return the options that give a config so many steps, and multiply batch size and lr."""
    settings = cfg["train"]
    wanted = {
        "iterations": max(math.ceil(iterations), 1),
        "batch_size": batch_factor * settings["batch_size"],
        "lr": lr_factor * settings["lr"],
    }
    return {f"train.{key}": value for key, value in wanted.items() if value != settings[key]}


def write_image_dataset(
    dataset: Mapping[str, Any],
    root: Path,
    file: Path,
    names: Sequence[str],
    images: Iterable[str],
    xy: Array,
) -> dict[str, Any]:
    """Write the keypoints of image files as a table; return the dataset that reads both.

    Args:
        dataset: the config of a ``datasets/frames``, whose ``image_size`` the images have.
        root, file: the folder of the images, and the table.
        names: of the J keypoints.
        images, xy: N file names, and their keypoints (N, J, 2) in [-1, 1]; NaN if missing.
    """
    pixels = (xy + 1) * dataset["image_size"] / 2 - 0.5
    write_csv(file, make_labels(names, images, pixels))
    return {**dataset, "root": str(root), "annotations": str(file)}


def discard_checkpoint(folder: Path) -> None:
    """Delete what :func:`train_part` needed only to resume; it may hold a whole backbone."""
    (folder / "last.pth").unlink(missing_ok=True)
    if (init := _init_folder(folder)).is_dir():
        (init / "last.pth").unlink(missing_ok=True)
        if not any(init.iterdir()):
            init.rmdir()


def _init_folder(folder: Path) -> Path:
    return folder.with_name(f"{folder.name}_init")
