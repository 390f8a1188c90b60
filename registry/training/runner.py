"""Entry points of training: read the config, list the stages, try each once, and train each."""

import contextlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import lru_cache
from pathlib import Path
from typing import Any

import torch
from mmengine.config import Config
from mmengine.dist import get_dist_info
from mmengine.hooks import Hook

from registry.build import build
from registry.config.files import is_resolved
from registry.config.loader import load_config
from registry.config.locations import SHIPPED_CONFIG_DIR
from registry.config.runner_keys import check_runner_keys
from registry.config.sections import parse_section, warn_of_ignored_keys
from registry.data import deferred_images, out_of_distribution
from registry.data.digests import check_training_data
from registry.data.feature_cache import memory_budget, use_feature_cache
from registry.data.loader import train_loader
from registry.data.record_framing import find_differences
from registry.data.subject_crops import crop_to_subjects, learn_subject
from registry.findings import Finding, as_finding
from registry.io import atomic, provenance
from registry.runtime.device import select_device, use_device
from registry.runtime.distributed import init_distributed, leave_together
from registry.runtime.process_state import allow_open_files, use_cudnn_benchmark
from registry.runtime.shell import resume_command
from registry.runtime.threads import use_stored_threads
from registry.subjects import describe_supervision
from registry.training.engine.custom_hooks import build_hooks
from registry.training.engine.dashboard_backends import Status
from registry.training.engine.mmengine_runner import make_runner, restore_globals
from registry.training.initial_weights import FindWeights
from registry.training.job import Job
from registry.training.job_builder import build_job
from registry.training.loop import Interrupted
from registry.training.optim.optimizer import describe_trained_losses
from registry.training.precompute import fill_feature_cache, prepare_training_data
from registry.training.stages import Stage, find_init_dirs, list_stages
from registry.training.trial.preflight import try_stages
from registry.training.work_dir import (
    default_work_dir,
    find_resume_checkpoint,
    lock_work_dir,
    parse_resume,
    remove_results,
    save_config,
    take_turn,
)

OPEN_FILES = 4096  # each tensor from a loader process holds a file descriptor until it is freed


def train_and_evaluate(
    cfg: Mapping[str, Any] | Config | str | Path,
    work_dir: str | Path | None = None,
    *,
    resume: bool | str | Path | None = None,
    launcher: str = "none",
    device: str | None = None,
    init_root: Path | None = None,
    command: str = "train",
    find_weights: FindWeights | None = None,
    source: str | Path | None = None,
) -> Job:
    """Train, evaluate and draw: all that ``keypoint-zoo train`` does, except printing the result.

    Args:
        cfg: a resolved config from :func:`registry.load_config`, the path or name of a config, or
            an mmengine ``Config``.
        work_dir: as in :func:`train`. It also receives metrics.json and held_out.gif, or
            training_frames.gif if no frames are held out. By default, ``work_dirs/NAME``.
        resume, launcher, device, find_weights: as in :func:`train`.
        init_root: the folder that holds the runs named in ``train.init``; by default, the parent
            of ``work_dir``.
        command: the command that owns ``work_dir``. A folder of another command is refused.
        source: the path or name from which a resolved ``cfg`` was loaded, for ``record.json``.

    Returns:
        The finished job with its ``rows`` and its ``summary``; in a distributed run, these are
        empty in all processes but the first.

    Raises:
        ConfigError: the config, the data or the checkpoint is wrong.
        Interrupted: after Ctrl-C; the run can resume from ``work_dir/last.pth``.
    """
    resolved = _resolve(cfg)
    work_dir = Path(work_dir or default_work_dir(cfg if isinstance(cfg, Config) else resolved))
    init_root = init_root or work_dir.parent
    stage = Stage(resolved, work_dir, init_root, parse_resume(resume), command=command, draws=True)
    stage.name = _name_config(source or cfg)
    with training_context(work_dir, launcher, device) as cleanup:
        job = _run(stage, launcher, find_weights, cleanup)
        summary = build({"type": "hooks/summary"}, "train")
        with leave_together():
            job.score(together=True)
            if get_dist_info()[0] == 0:
                with use_feature_cache(job.setup.feature_cache):
                    job.report.set_summary(summary.conclude(job))
                job.save_record()
    return job


def train(
    cfg: Mapping[str, Any] | Config,
    work_dir: str | Path,
    *,
    resume: bool | str | Path | None = None,
    launcher: str = "none",
    device: str | None = None,
    find_weights: FindWeights | None = None,
    trial_step: bool = True,
) -> Job:
    """Train a resolved config in ``work_dir``, after any untrained configs in its ``train.init``.

    :func:`train_and_evaluate` also evaluates and draws.

    Args:
        cfg: from :func:`registry.config.loader.load_config`.
        work_dir: receives config.json, the log, scalars, curve and panels, last.pth and best.pth.
        resume: checkpoint to continue from; True or ``"auto"`` for ``work_dir/last.pth``, if any.
        launcher: none, pytorch (torchrun), slurm or mpi.
        device: see :func:`registry.runtime.device.select_device`. It is not stored with the run,
            which can resume on another device.
        find_weights: ``zoo.initial_weights``, if ``train.init`` names an entry or a package.
        trial_step: first run one step on two items, to find and explain mistakes in the config.
            If several runs differ only in their data, one trial step is enough.

    Returns:
        The finished job.

    Raises:
        ConfigError: the config, the data or the checkpoint is wrong.
        Interrupted: after Ctrl-C; the run can resume from ``work_dir/last.pth``.
    """
    work_dir = Path(work_dir)
    stage = Stage(
        _resolve(cfg), work_dir, work_dir.parent, parse_resume(resume), trial_step=trial_step
    )
    stage.name = _name_config(cfg)
    with training_context(work_dir, launcher, device) as cleanup:
        return _run(stage, launcher, find_weights, cleanup)


def _name_config(cfg: Any) -> str | None:
    """Return a shipped config's name, a user config's file name, or None for a resolved config."""
    source = cfg.filename if isinstance(cfg, Config) else cfg
    if not isinstance(source, (str, Path)) or is_resolved(file := Path(source)):
        return None
    return file.stem if file.resolve().parent == SHIPPED_CONFIG_DIR.resolve() else file.name


def _resolve(cfg: Any) -> Mapping[str, Any]:
    """Load a config; a resolved one is checked again, as the caller may have modified it."""
    resolved = load_config(cfg)
    check_runner_keys(resolved)
    parse_section(resolved, "train")  # refuses a recipe
    warn_of_ignored_keys(resolved)
    return resolved


@contextlib.contextmanager
def training_context(
    work_dir: Path, launcher: str, device: str | None
) -> Iterator[contextlib.ExitStack]:
    """Select the device, join the process group and lock the run's folder.

    Yields:
        A stack for cleanup callbacks, which run on exit while the folder is still locked.
    """
    with use_device(device):
        init_distributed(launcher)
        with (
            lock_work_dir(work_dir),
            allow_open_files(OPEN_FILES),
            restore_globals(),
            contextlib.ExitStack() as cleanup,
        ):
            yield cleanup


def _run(
    stage: Stage, launcher: str, find_weights: FindWeights | None, cleanup: contextlib.ExitStack
) -> Job:
    """Train a stage after the stages that give its initial weights; its folder must be locked."""
    find_weights = lru_cache(find_weights) if find_weights else None  # preflight also calls it
    stages = list_stages(stage)
    try_stages(stages, find_weights)
    train_init_stages(stages, launcher, find_weights)
    job = _build_job(stage, find_weights)
    _train(job, stage, cleanup)
    return job


def train_init_stages(
    stages: Sequence[Stage], launcher: str, find_weights: FindWeights | None
) -> None:
    """Train all stages but the last, in order, each under the lock of its own folder."""
    *init_stages, last = stages
    for stage in init_stages:
        with contextlib.ExitStack() as turn:
            turn.enter_context(take_turn(stage.turn_file))
            stage.work_dir = stage.find_dir() if stage.find_dir else stage.work_dir
            last.say(f"train.init: training {stage.work_dir.name} first, for the initial weights")
            with stage.name_errors(), training_context(stage.work_dir, launcher, None) as cleanup:
                _train(_build_job(stage, find_weights), stage, cleanup, on_saved=turn.close)


def _build_job(stage: Stage, find_weights: FindWeights | None) -> Job:
    """Build the job of a stage that has passed preflight, and print its notes; write nothing."""
    job = build_job(
        stage.cfg,
        stage.work_dir,
        find_resume_checkpoint(stage.work_dir, stage.resume),
        init_root=stage.init_root,
        find_weights=find_weights,
        datasets=stage.datasets,
        config_name=stage.name,
    )
    stage.datasets = None  # so that they are freed with the job
    stage.messages += [as_finding(note, "trial_step") for note in stage.warnings]
    differences = find_differences(job.framing, job.datasets)
    supervision = describe_supervision(job.report.record.mask_supervision)
    trained_losses = describe_trained_losses(job.module)
    for note in (*supervision, *differences, *job.setup.init_notes, *trained_losses):
        stage.say(note)
    return job


def _train(
    job: Job,
    stage: Stage,
    cleanup: contextlib.ExitStack,
    on_saved: Callable[[], None] = lambda: None,
) -> None:
    """Train in a locked folder; nothing is written there until all checks have passed.

    ``on_saved`` is called once the folder has its config, by which other commands know the run.
    """
    cfg, work_dir, settings = job.cfg, job.work_dir, job.settings
    rank, world_size = get_dist_info()
    device = select_device()
    cleanup.enter_context(use_stored_threads(job.state.pending_checkpoint, device))
    has_checkpoint = (work_dir / "last.pth").is_file()
    inputs = check_training_data(job.datasets, work_dir, stage.command)
    job.state.prepare_module()
    optimizer = job.state.build_optimizer()
    summary = build({"type": "hooks/summary"}, "train")
    hooks = [
        summary,  # first, so that it prints before the progress bar appears
        job.progress,
        build({"type": "hooks/panels", "every": settings.panels_every}, "train"),
        build({"type": "hooks/validation", "every": settings.evaluate_every}, "train"),
        *build_hooks(cfg),
    ]
    own_finder = getattr(job.module.pipeline, "instance_detector", None)
    if job.data.finder or hasattr(own_finder, "learn_pictures"):
        job.state.preload_pipeline()  # a resumed run has its finder in the checkpoint
        learn_subject(job.datasets, own_finder)  # prediction needs it, even if the data are crops
        crop_to_subjects(job.datasets, job.module.pipeline, cfg)
    if rank == 0:
        for run_dir in (work_dir, *find_init_dirs(cfg, job.setup.init_root).values()):
            atomic.find_stale_files(run_dir, remove=True)
        for message in stage.messages:
            job.progress.log(message)
        job.report.add_findings(each for each in stage.messages if isinstance(each, Finding))
        summary.check_data(job)  # before caching features, which can take longer than training
    train_dataset = job.datasets("train")
    with use_feature_cache(job.setup.feature_cache):
        prepare_training_data(job, rank, world_size)
    job.state.record_start_weights()
    # Without data.views, no augmented image recurs, so caching features would only fill the disk.
    cache = job.setup.feature_cache if job.data.views else None
    is_cached = bool(cache and cache.stores(device)) and not settings.compile
    parts = (*job.module.modules(), *job.module.transforms, *hooks)
    if is_cached and deferred_images.can_defer(parts):
        job.state.defer_pixels()
    cleanup.enter_context(job.setup.feature_cache.keep_in_memory(memory_budget() if cache else 0))
    with use_feature_cache(cache):
        fill_feature_cache(job, rank, world_size)
    if settings.fsdp and world_size > 1:
        job.state.shard()
        optimizer = job.state.build_optimizer()
    if settings.compile:
        # FSDP frees the parameters between two steps, whereas a CUDA graph keeps their addresses
        job.module.compile_losses(cuda_graphs=device.type == "cuda" and not job.state.sharded)
        # Frees the graphs' memory, and keeps later runs below torch's limit on recompilations.
        cleanup.callback(torch.compiler.reset)
    loader = train_loader(
        job.datasets,
        iterations=settings.iterations,
        batch_size=settings.batch_size,
        seed=settings.seed,
        rank=rank,
        ranks=world_size,
    )
    runner = make_runner(job, optimizer, loader, hooks, world_size)
    if rank == 0:
        provenance.write_record(work_dir, stage.command, inputs)
        if job.setup.resume is None or job.iteration < settings.iterations:
            remove_results(work_dir, job.iteration)
        save_config(cfg, work_dir)
        job.save_record()
    on_saved()
    cleanup.push(lambda _, error, __: job.dashboards.close(_exit_status(error)))
    job.dashboards.start(runner.cfg, resuming=has_checkpoint)
    with use_feature_cache(cache), use_cudnn_benchmark(settings.cudnn_benchmark):
        runner.train()
    # Undo the pipeline's prepare: the leakage check and the figures need the original images.
    job.datasets.replace("train", train_dataset)
    job.evaluated().eval()  # images are drawn in evaluation mode, also without scores
    if rank == 0 and settings.measure_images:
        with use_feature_cache(job.setup.feature_cache):
            detector = out_of_distribution.fit_ood_detector(
                job.evaluated(), cfg, dataset=train_dataset
            )
        out_of_distribution.save_ood_detector(detector, work_dir)


def _exit_status(error: BaseException | None) -> Status:
    if error is None:
        return "FINISHED"
    return "KILLED" if isinstance(error, (Interrupted, KeyboardInterrupt)) else "FAILED"


__all__ = ["Hook", "Interrupted", "resume_command", "train", "train_and_evaluate"]
