"""Train any config or recipe, score it, and return its run."""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import torch
from mmengine.dist import get_rank

from components.hooks.summary import suggest_commands
from registry.advice import public_function
from registry.config.loaded import ConfigRef, get_load_record, source_file
from registry.config.loader import load_config, plain_options
from registry.config.locations import config_name
from registry.config.sections import is_recipe
from registry.errors import ConfigError
from registry.evaluation.results_table import summarize_results
from registry.findings import Finding
from registry.io.checkpoint import keep_rng_state
from registry.runtime.allocator import stop_keeping_memory
from registry.runtime.device import use_device
from registry.runtime.distributed import init_distributed
from registry.runtime.precision import requested_precision, use_precision
from registry.runtime.progress import write_line
from registry.runtime.shell import predict_command
from registry.training.job import Job
from registry.training.resume_settings import with_run_settings
from registry.training.runner import Interrupted, train_and_evaluate
from registry.training.work_dir import default_work_dir, parse_resume
from registry.type_aliases import PathLike
from zoo.evaluation.scores import Scores
from zoo.formatting import format_number
from zoo.training.dataset_download import fetch_missing_data
from zoo.training.initial_weights import initial_weights
from zoo.training.recipe_training import join_frozen_parts, train_recipe
from zoo.training.rehearsal import (
    ITERATIONS,
    conclude_rehearsal,
    drop_impossible_scoring,
    rehearsal_config,
)


@dataclass(frozen=True)
class TrainResult:
    """A finished run. It stands for its folder wherever a model or a path is expected.

    In a distributed run, only the first process has scores and texts.

    Attributes:
        work_dir: the folder of the run.
        iterations: the number of steps done; 0 for a recipe, whose parts have their own.
        scores: as :func:`zoo.evaluate` returns them; empty without test data.
        findings: what the checks of the data and of the trained model have found.
        summary: the scores, the warnings and the picture to look at, as text.
        rehearsal: lines on what a rehearsal says of the real run.
        next_commands: the lines with which the command line suggests what to do next.
    """

    work_dir: Path
    iterations: int = 0
    scores: Scores = field(default_factory=Scores)
    findings: tuple[Finding, ...] = ()
    summary: str = ""
    rehearsal: tuple[str, ...] = ()
    next_commands: tuple[str, ...] = ()

    def __fspath__(self) -> str:
        return os.fspath(self.work_dir)

    def __str__(self) -> str:
        return os.fspath(self)

    def __repr__(self) -> str:
        parts = [repr(os.fspath(self)), f"iterations={self.iterations}"]
        for row in self.scores:
            parts.append(f"{row['protocol']}={format_number(row['value'])} {row['unit']}".rstrip())
        return f"TrainResult({', '.join(parts)})"


@public_function
def train(
    config: ConfigRef,
    data: PathLike | None = None,
    *,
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
    """Train a config, score it, and draw what it has learned.

    Args:
        config: the name of a shipped config, a file, a result of ``registry.load_config``,
            mmengine's ``Config``, or a run, which stands for its config.
        data: a prepared set, a video or a folder of images to learn from; or another config, whose
            data are used. By default, the config's own.
        work_dir: the folder of the run; by default ``work_dirs/CONFIG``, or that of a given run.
        options: dotted key -> value, such as ``{"train.iterations": 1000}``.
        resume: True continues the run in ``work_dir``, if there is one, and only scores a finished
            one again. A path names the checkpoint or the run to continue. The run keeps the
            settings in its ``config.json``, apart from those that the call changes.
        rehearse: make a short run at full size, on generated figures (True) or on these clips.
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
    cfg = load_config(config, options, data=data)
    folder = choose_work_dir(cfg, work_dir, bool(rehearse))
    start = parse_resume(resume)
    with experiment_context(device, precision):
        if rehearse:
            clips = os.fspath(rehearse) if isinstance(rehearse, (str, os.PathLike)) else None
            result = _rehearse(cfg, clips, folder, start, launcher)
        elif is_recipe(cfg) and ("data" in cfg or not cfg.get("origins")):
            result = _run_recipe(cfg, folder, start, launcher)
        else:
            init_distributed(launcher)  # all processes must choose the same config
            cfg = with_run_settings(cfg, folder, start)
            fetch_missing_data(cfg, has_consent=download)
            job = train_and_evaluate(
                cfg,
                folder,
                resume=start,
                launcher=launcher,
                find_weights=initial_weights,
                source=source_file(cfg),
            )
            result = _describe_job(job)
    if verbose:
        for line in (*result.summary.splitlines(), *result.rehearsal):
            write_line(line)
    return result


def check_data_choice(data: PathLike | None, rehearse: bool | PathLike | None) -> None:
    """Raise a ConfigError if both arguments of :func:`train` choose the data."""
    if data is not None and rehearse:
        raise ConfigError("--data and --rehearse both choose the data. Give one.")


def choose_work_dir(config: ConfigRef, work_dir: PathLike | None, is_rehearsal: bool) -> Path:
    """Return the folder that :func:`train` writes to."""
    if work_dir:
        return Path(work_dir).expanduser()
    folder = default_work_dir(config)
    return folder.with_name(f"{folder.name}_rehearsal") if is_rehearsal else folder


@contextmanager
def experiment_context(
    device: str | torch.device | None, precision: str | None, stop_message: str = ""
) -> Iterator[None]:
    """Train within a block, and then give the caller back its random state and the freed memory.

    Raises:
        KeyboardInterrupt: caused by ``Interrupted``, which a caller's ``except Exception`` would
            take for a failed run and go on with the next.
    """
    try:
        with (
            use_device(device),
            use_precision(precision or requested_precision()),
            keep_rng_state(),
        ):
            yield
    except Interrupted as stop:
        raise KeyboardInterrupt(stop_message or str(stop)) from stop
    finally:
        stop_keeping_memory()


def _describe_job(job: Job) -> TrainResult:
    commands = tuple(suggest_commands(job)) if job.summary else ()
    return TrainResult(
        job.work_dir,
        job.iteration,
        Scores(job.rows),
        tuple(job.findings),
        job.summary.removesuffix("\n".join(commands)),
        next_commands=commands,
    )


def _rehearse(
    cfg: dict[str, Any], clips: str | None, folder: Path, resume: str | None, launcher: str
) -> TrainResult:
    record = get_load_record(cfg)
    options = record.options if record else {}
    short_cfg = rehearsal_config(cfg, clips, options.get("train.iterations", ITERATIONS))
    real_iterations = (load_config(record.file) if record else cfg)["train"]["iterations"]
    init_distributed(launcher)
    job = train_and_evaluate(
        drop_impossible_scoring(short_cfg),
        folder,
        resume=resume,
        launcher=launcher,
        init_root=folder,  # so that no real run starts from its short first stages
        find_weights=initial_weights,
        source=source_file(cfg),
    )
    lines = conclude_rehearsal(job, cfg, real_iterations) if job.summary else []
    return replace(_describe_job(job), rehearsal=tuple(lines))


def _run_recipe(
    cfg: dict[str, Any], folder: Path, resume: str | None, launcher: str
) -> TrainResult:
    file = source_file(cfg)
    name = config_name(file) if file else None
    if "data" not in cfg:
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
