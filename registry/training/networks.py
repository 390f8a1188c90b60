"""Train or resume one of the small networks of ``prepare``, ``fit`` or ``distill``."""

import json
import math
from collections.abc import Mapping
from itertools import product
from pathlib import Path
from typing import Any

from torch import Tensor

from registry.config.loader import load_config
from registry.config.sections import parse_section
from registry.data.digests import digest_training_data
from registry.data.loader import LazyDatasets
from registry.framing import PATH_KEYS, SPLITS, unwrap_node
from registry.io import checkpoint, provenance
from registry.training.job import Job
from registry.training.resume_checks import config_difference
from registry.training.runner import train, train_and_evaluate
from registry.training.work_dir import lock_work_dir

Weights = Mapping[str, Tensor]


def train_network(
    cfg: Mapping[str, Any],
    folder: Path,
    *,
    initial: Mapping[str, Weights] | None = None,
    is_temporary: bool = False,
    trial_step: bool = True,
    command: str | None = None,
) -> Job:
    """Train a resolved config on the selected device, or resume it, even if its data have moved.

    Args:
        cfg: the resolved config.
        folder: the folder of the run.
        initial: weights to start from, by the dotted name of their module.
        is_temporary: the caller keeps only the weights, and then calls :func:`discard_checkpoint`.
            Such a run is short, so it restarts from scratch if its config has changed.
        trial_step: as in ``registry.train``.
        command: the command that delivers this run as its result. If given, the run is also scored
            and drawn, and the runs of its ``train.init`` go inside ``folder`` instead of beside it.

    Raises:
        ConfigError: the config, its data or ``initial`` is invalid, or the folder holds a run that
            was trained with different ones.
        Interrupted: after Ctrl-C; repeat the call to resume.
    """
    options: dict[str, Any] = {"train.measure_images": False} if is_temporary else {}
    if initial:
        init = _init_folder(folder)
        save_weights(init, {f"{m}.{k}": v for m, own in initial.items() for k, v in own.items()})
        options["train.init"] = {**cfg["train"].get("init", {})} | dict.fromkeys(initial, init.name)
    cfg = load_config(cfg, options) if options else cfg
    if (last := folder / "last.pth").is_file():
        if not is_temporary:
            _update_data_paths(cfg, folder)
        elif config_difference(json.loads(checkpoint.load(last)["config"]), cfg, whole_run=True):
            last.unlink()
    if command is None:
        return train(cfg, folder, resume="auto", trial_step=trial_step)
    return train_and_evaluate(cfg, folder, resume="auto", init_root=folder, command=command)


def trained_weights(job: Job, module: str) -> Weights:
    """Return the weights of a module of a job's model, on the CPU."""
    return {k: v.cpu() for k, v in job.evaluated().get_submodule(module).state_dict().items()}


def save_weights(folder: Path, weights: Weights) -> None:
    """Write a pipeline's weights as a folder that ``train.init`` can name."""
    folder.mkdir(parents=True, exist_ok=True)
    model = {f"pipeline.{key}": value for key, value in weights.items()}
    checkpoint.save({"iteration": 0, "config": "{}", "model": model}, folder / "last.pth")


def discard_checkpoint(folder: Path) -> None:
    """Delete what a temporary run needed only to resume, which may include a whole backbone."""
    (folder / "last.pth").unlink(missing_ok=True)
    if (init := _init_folder(folder)).is_dir():
        (init / "last.pth").unlink(missing_ok=True)
        if not any(init.iterdir()):
            init.rmdir()


def length_options(
    cfg: Mapping[str, Any], iterations: float, batch_factor: int = 1, lr_factor: float = 1.0
) -> dict[str, Any]:
    """Return the options that set a config's iterations, and scale its batch size and lr."""
    settings = cfg["train"]
    wanted = {
        "iterations": max(math.ceil(iterations), 1),
        "batch_size": batch_factor * settings["batch_size"],
        "lr": lr_factor * settings["lr"],
    }
    if total := settings.get("total_batch_size"):
        wanted["total_batch_size"] = batch_factor * total
    return {f"train.{key}": value for key, value in wanted.items() if value != settings[key]}


def _init_folder(folder: Path) -> Path:
    return folder.with_name(f"{folder.name}_init")


def _update_data_paths(cfg: Mapping[str, Any], folder: Path) -> None:
    """Write the current data paths into a run's checkpoint, if the data's digests are unchanged."""
    state = checkpoint.load(file := folder / "last.pth")
    saved = json.loads(state["config"])
    old, new = unwrap_node(saved["data"].get("train")), unwrap_node(cfg["data"]["train"])
    has_moved = any(old.get(key) != new.get(key) for key in PATH_KEYS)
    if has_moved and "root" in old and provenance.read_record(folder).get("inputs"):
        inputs = digest_training_data(LazyDatasets(parse_section(cfg, "data")), folder)
        provenance.check_unchanged(folder, inputs, "Give another --out.")
        for split, key in product(SPLITS, PATH_KEYS):
            stored: Any = unwrap_node(saved["data"].get(split))
            if stored and key in (present := unwrap_node(cfg["data"].get(split))):
                stored[key] = present[key]
        with lock_work_dir(folder):
            checkpoint.save({**state, "config": json.dumps(saved)}, file)
