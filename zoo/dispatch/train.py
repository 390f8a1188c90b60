"""Train whatever is given: a config, its rehearsal, or a recipe of several configs."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import torch
from mmengine.dist import get_rank

from registry.advice import public_function
from registry.config.loaded import ConfigRef, source_file
from registry.config.loader import plain_options
from registry.config.locations import config_name
from registry.config.sections import is_recipe
from registry.errors import ConfigError
from registry.evaluation.results_table import summarize_results
from registry.runtime.progress import write_line
from registry.runtime.shell import predict_command
from registry.training.work_dir import parse_resume
from registry.type_aliases import PathLike
from zoo.evaluation.scores import Scores
from zoo.training.train import (
    TrainResult,
    choose_work_dir,
    experiment_context,
    rehearse_config,
    train_config,
)
from zoo.training.tuning import load_training_config


@public_function
def train(
    config: ConfigRef | torch.nn.Module,
    data: PathLike | None = None,
    *,
    poses: PathLike | None = None,
    work_dir: PathLike | None = None,
    options: Mapping[str, Any] | None = None,
    resume: bool | PathLike | None = False,
    rehearse: bool | PathLike | None = False,
    download: bool = False,
    amp: bool = False,
    device: str | torch.device | None = None,
    precision: str | None = None,
    launcher: str = "none",
    verbose: bool = True,
) -> TrainResult:
    """Train a config or tune a model, score it, and draw what it has learned.

    Args:
        config: the name of a shipped config, a file, a result of ``registry.load_config``,
            mmengine's ``Config``, or a run, which stands for its config. Or a bundled or published
            model, by its reference or loaded, which goes on learning from ``data``.
        data: a prepared set, a video or a folder of images to learn from; or another config, whose
            data are used. By default, the config's own.
        poses: a file of unpaired poses, for a config that learns from any.
        work_dir: the folder of the run; by default ``work_dirs/CONFIG``, or that of a given run.
        options: dotted key -> value, such as ``{"train.iterations": 1000}``.
        resume: True continues the run in ``work_dir``, if there is one; a finished run is only
            scored again. A path names the checkpoint or the run to continue. The run keeps the
            settings in its ``config.json``, apart from those that the call changes.
        rehearse: do a short trial run at full size, on generated figures if True, or else on the
            given clips.
        download: accept the terms of Simplified Human3.6M, and fetch it if the config needs it and
            its folder is absent or empty. Otherwise a terminal asks first.
        amp: autocast to bfloat16.
        device: ``cpu``, ``cuda``, ``cuda:N`` or ``mps``; by default, a GPU if one works.
        precision: of frozen networks, see :func:`zoo.use_precision`.
        launcher: none, pytorch, slurm or mpi; torchrun is detected.
        verbose: write the summary to stderr, after the progress.

    Raises:
        ConfigError: the config or the data are wrong, or the folder holds a run that is not to be
            resumed. Nothing has been trained.
        ZooError: a download is cut off or damaged.
        FloatingPointError: a loss or a gradient is not finite.
        KeyboardInterrupt: training was stopped, and has written its checkpoint.

    Example:
        >>> run = zoo.train("discovery_pose", "clip.mp4")  # doctest: +SKIP
        >>> tracks = zoo.predict(run, "clip.mp4")  # doctest: +SKIP
    """
    check_data_choice(data, rehearse)
    if rehearse and download:
        raise ConfigError("--rehearse needs no dataset, so it takes no --download. Leave out one.")
    options = {**plain_options(options), **({"train.amp": True} if amp else {})}
    cfg = load_training_config(config, options, data, poses)
    folder = choose_work_dir(cfg, work_dir, bool(rehearse))
    start = parse_resume(resume)
    with experiment_context(device, precision):
        if rehearse:
            clips = os.fspath(rehearse) if isinstance(rehearse, (str, os.PathLike)) else None
            result = rehearse_config(cfg, clips, folder, start, launcher)
        elif is_recipe(cfg) and ("data" in cfg or not cfg.get("origins")):
            result = _run_recipe(cfg, folder, start, launcher)
        else:
            result = train_config(cfg, folder, start, launcher, download=download)
    if verbose:
        for line in (*result.summary.splitlines(), *result.rehearsal):
            write_line(line)
    return result


def check_data_choice(data: PathLike | None, rehearse: bool | PathLike | None) -> None:
    """Raise a ConfigError if both arguments of :func:`train` choose the data."""
    if data is not None and rehearse:
        raise ConfigError("--data and --rehearse both choose the data. Give one.")


def _run_recipe(
    cfg: dict[str, Any], folder: Path, resume: str | None, launcher: str
) -> TrainResult:
    # The framework trains without the tracking application, to which recipes belong.
    from zoo.tracking.training.recipe_training import join_frozen_parts, train_recipe

    file = source_file(cfg)
    name = config_name(file) if file else None
    if "data" not in cfg or not cfg.get("origins"):  # all its parts have trained weights
        join_frozen_parts(cfg, folder, name)
        outcome = "its parts need no training, and are joined. Give this folder as the model."
        return TrainResult(folder, summary=f"{folder}: {outcome}")
    rows = train_recipe(cfg, folder, resume=resume, launcher=launcher, name=name)
    if get_rank():
        return TrainResult(folder)
    lines = [f"{folder}: its parts are joined", "", *summarize_results(rows)]
    return TrainResult(
        folder,
        scores=Scores(rows),
        summary="\n".join(lines),
        next_commands=("", "next:", f"  {predict_command(folder)}"),
    )
