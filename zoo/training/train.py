"""Train or rehearse one config, score it, and return its run."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import torch

from components.hooks.summary import suggest_commands
from registry.config.loaded import ConfigRef, get_load_record, source_file
from registry.config.loader import load_config
from registry.findings import Finding
from registry.io.checkpoint import keep_rng_state
from registry.runtime.allocator import stop_keeping_memory
from registry.runtime.device import use_device
from registry.runtime.distributed import init_distributed
from registry.runtime.precision import requested_precision, use_precision
from registry.training.job import Job
from registry.training.resume_settings import with_run_settings
from registry.training.runner import Interrupted, train_and_evaluate
from registry.training.work_dir import default_work_dir
from registry.type_aliases import PathLike
from zoo.evaluation.scores import Scores
from zoo.formatting import format_number
from zoo.training.dataset_download import fetch_missing_data
from zoo.training.initial_weights import initial_weights
from zoo.training.rehearsal import (
    ITERATIONS,
    conclude_rehearsal,
    drop_impossible_scoring,
    rehearsal_config,
)


@dataclass(frozen=True)
class TrainResult:
    """A finished run. It can be used in place of its folder, as a model or as a path.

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


def train_config(
    cfg: dict[str, Any], folder: Path, resume: str | None, launcher: str, *, download: bool
) -> TrainResult:
    """Train a loaded config in a folder; the arguments are those of :func:`zoo.train`."""
    init_distributed(launcher)  # all processes must choose the same config
    cfg = with_run_settings(cfg, folder, resume)
    fetch_missing_data(cfg, has_consent=download)
    job = train_and_evaluate(
        cfg,
        folder,
        resume=resume,
        launcher=launcher,
        find_weights=initial_weights,
        source=source_file(cfg),
    )
    return _describe_job(job)


def choose_work_dir(config: ConfigRef, work_dir: PathLike | None, is_rehearsal: bool) -> Path:
    """Return the folder that :func:`zoo.train` writes to."""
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
        job.findings,
        job.summary.removesuffix("\n".join(commands)),
        next_commands=commands,
    )


def rehearse_config(
    cfg: dict[str, Any], clips: str | None, folder: Path, resume: str | None, launcher: str
) -> TrainResult:
    """Make a short run at full size, on these clips or else on generated figures."""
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
