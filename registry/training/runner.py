"""Entry points of training, and the setup of mmengine's Runner.

The Runner starts the processes, wraps the model for distributed training and calls the hooks. The
loop, the checkpoints and the optimizer step are ours, because mmengine's cannot resume exactly,
clip per parameter group, or train with CPU processes.
"""

from __future__ import annotations

import contextlib
import itertools
import logging
import os
import tempfile
import time
import warnings
from collections.abc import Iterator, Mapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import torch
from mmengine.config import Config
from mmengine.dist import get_dist_info
from mmengine.hooks import Hook
from mmengine.logging import MessageHub, MMLogger
from mmengine.model import MMDistributedDataParallel
from mmengine.runner import Runner
from mmengine.visualization import Visualizer

from registry._compat.former_recipe import OFFLINE_MESSAGE, config_to_resume, config_to_start
from registry.build import build
from registry.config import init_from
from registry.config.loader import load_config
from registry.config.runner_keys import check_runner_keys
from registry.config.sections import SECTION_NAMES, parse_section, warn_of_ignored_keys
from registry.config.swaps import get_notes
from registry.data import out_of_distribution
from registry.data.feature_cache import use_feature_cache
from registry.data.loader import train_loader
from registry.errors import ConfigError
from registry.io import atomic, checkpoint, provenance
from registry.runtime import shell
from registry.runtime.device import select_device, use_device
from registry.runtime.distributed import init_distributed, leave_together
from registry.runtime.process_state import allow_open_files, use_cudnn_benchmark
from registry.training.activation_checkpoint import enable_checkpointing
from registry.training.custom_hooks import build_hooks
from registry.training.dashboard_backends import Status
from registry.training.initial_weights import FindWeights
from registry.training.job import Job, log_rank_zero
from registry.training.loop import Interrupted, TrainLoop
from registry.training.optimizer import build_optimizer, describe_trained_losses
from registry.training.precompute import fill_feature_cache, prepare_training_data
from registry.training.preflight import check_inputs, try_pending_runs
from registry.training.resume_checks import untrained_init_configs
from registry.training.step import build_optim_wrapper
from registry.training.weight_average import WeightAverage
from registry.training.work_dir import (
    default_work_dir,
    digest_training_data,
    find_resume_checkpoint,
    lock_work_dir,
    remove_results,
    resume_command,
    save_config,
)

_RUN_COUNTER = itertools.count()  # numbers the runs of this process: mmengine needs unique names
OPEN_FILES = 4096  # each tensor that a loader process has sent is an open file while it lives


def wrap_distributed(
    model: torch.nn.Module, *, sync_batch_norm: bool, find_unused_parameters: bool = False
) -> Any:
    """Wrap a model for distributed training on the device that it is on."""
    if sync_batch_norm:
        # unlike mmengine's and torch's, this conversion keeps the activation of BatchNormAct2d
        from timm.layers.norm_act import convert_sync_batchnorm

        model = convert_sync_batchnorm(model)  # type: ignore[no-untyped-call]
    # With device_ids, DDP would move the whole batch, seeds too, and wait for each copy.
    return MMDistributedDataParallel(
        module=model, broadcast_buffers=False, find_unused_parameters=find_unused_parameters
    )


class _QuietRunner(Runner):  # type: ignore[misc]
    """mmengine's Runner without its dumps: the resolved config is already saved as JSON.

    It gets a visualizer only for a user's hooks, because that imports matplotlib.
    """

    def setup_env(self, env_cfg: Any) -> None:
        # mmengine's sets the start method, OpenCV's threads and variables for the whole process
        self._rank, self._world_size = get_dist_info()
        self._timestamp = time.strftime("%Y%m%d_%H%M%S")

    def build_logger(self, log_level: int | str = "INFO", **_: Any) -> Any:
        # without a file, which would repeat log.txt and stay open
        return MMLogger.get_instance(self._experiment_name, log_level=log_level)

    def build_visualizer(self, visualizer: Any = None) -> Any:
        return SimpleNamespace(add_config=lambda cfg: None)

    def wrap_model(self, model_wrapper_cfg: Any, model: Any) -> Any:
        # replaces mmengine's, which moves the model to a device of its own choice (MPS on a Mac)
        if not self.distributed or not model_wrapper_cfg:  # a sharded model needs no wrapper
            return model
        return wrap_distributed(
            model,
            sync_batch_norm=bool(self.cfg.get("sync_bn")),
            find_unused_parameters=bool(self.cfg.get("find_unused_parameters")),
        )

    def _init_model_weights(self) -> None:
        # mmengine broadcasts the first process's weights, which would overwrite the other shards
        if not self.job.sharded:
            super()._init_model_weights()

    def dump_config(self) -> None:
        pass

    def _log_env(self, env_cfg: Any) -> None:
        pass


class _LogHandler(logging.StreamHandler):  # type: ignore[type-arg]
    """Sends what hooks tell ``runner.logger`` to the terminal and to ``log.txt``."""

    def __init__(self, progress: Any) -> None:
        super().__init__()
        self.setLevel(logging.INFO)
        self.progress = progress

    def emit(self, record: logging.LogRecord) -> None:
        # mmengine's backend for MLflow says this of a local database too
        if get_dist_info()[0] == 0 and "mlflow server is running" not in record.getMessage():
            self.progress.say(record.getMessage())


def train_and_evaluate(
    cfg: Mapping[str, Any] | Config | str | Path,
    work_dir: str | Path | None = None,
    *,
    resume: str | Path | None = None,
    launcher: str = "none",
    device: str | None = None,
    init_root: Path | None = None,
    command: str = "train",
    find_weights: FindWeights | None = None,
) -> Job:
    """Train, evaluate and draw: all that ``keypoint-zoo train`` does, except printing the result.

    Args:
        cfg: resolved, from :func:`registry.load_config`; the path or name of a config; or
            mmengine's ``Config``.
        work_dir: as in :func:`train`; also gets metrics.json and held_out.gif (training_frames.gif
            without other frames). Default for a path or name: that of ``default_work_dir``.
        resume, launcher, device, find_weights: as in :func:`train`.
        init_root: the folder that holds the runs named in ``train.init``; by default, the parent
            of ``work_dir``.
        command: the command that the folder belongs to; another one's folder is refused.

    Returns:
        The finished job with its ``rows`` and its ``summary``; in a distributed run, these are
        empty in all processes but the first.

    Raises:
        ConfigError: the config, the data or the checkpoint is wrong.
        Interrupted: Ctrl-C; ``work_dir/last.pth`` resumes.
    """
    if not work_dir:
        name = cfg.filename if isinstance(cfg, Config) else cfg
        if not isinstance(name, (str, Path)):
            raise ConfigError("a resolved config has no name. Give work_dir=.")
        work_dir = default_work_dir(name)
    cfg = _resolve(cfg)
    with training_context(work_dir := Path(work_dir), launcher, device) as cleanup:
        job, messages = _start_job(
            cfg, work_dir, resume, launcher, find_weights, init_root, command, draws=True
        )
        _train(job, messages, cleanup, command)
        summary = build({"type": "hooks/summary"}, "train")
        with leave_together():
            job.rows = job.score(together=True)
            if get_dist_info()[0] == 0:
                with use_feature_cache(job.feature_cache):
                    job.summary = summary.conclude(job)
    return job


def train(
    cfg: Mapping[str, Any] | Config,
    work_dir: str | Path,
    *,
    resume: str | Path | None = None,
    launcher: str = "none",
    device: str | None = None,
    find_weights: FindWeights | None = None,
    trial_step: bool = True,
) -> Job:
    """Train a resolved config in ``work_dir``, after the configs that it starts from.

    :func:`train_and_evaluate` also evaluates and draws.

    Args:
        cfg: from :func:`registry.config.loader.load_config`.
        work_dir: gets config.json, log, scalars, curve, panels, last.pth and best.pth.
        resume: checkpoint to continue from; ``"auto"`` for ``work_dir/last.pth`` if it exists.
        launcher: none, pytorch (torchrun), slurm or mpi.
        device: see :func:`registry.runtime.device.select_device`. It is not stored with the run,
            which can resume on another device.
        find_weights: ``zoo.initial_weights``, if ``train.init`` names an entry or a package.
        trial_step: first try the config on two items, which explains its mistakes. Of many runs
            that differ only in their data, one needs this.

    Returns:
        The finished job.

    Raises:
        ConfigError: the config, the data or the checkpoint is wrong.
        Interrupted: Ctrl-C; ``work_dir/last.pth`` resumes.
    """
    cfg = _resolve(cfg)
    with training_context(Path(work_dir), launcher, device) as cleanup:
        job, messages = _start_job(
            cfg, Path(work_dir), resume, launcher, find_weights, trial_step=trial_step
        )
        _train(job, messages, cleanup)
    return job


def _resolve(cfg: Any) -> Mapping[str, Any]:
    """Load a config; a resolved one is checked again, as a program may have added to it."""
    resolved = load_config(cfg)
    check_runner_keys(resolved)
    warn_of_ignored_keys(resolved)
    return resolved


@contextlib.contextmanager
def training_context(
    work_dir: Path, launcher: str, device: str | None
) -> Iterator[contextlib.ExitStack]:
    """Select the device, join the process group and lock the run's folder.

    Yields:
        What is closed at the end, while the folder is still locked.
    """
    with use_device(device):
        init_distributed(launcher)
        with (
            lock_work_dir(work_dir),
            allow_open_files(OPEN_FILES),
            _restore_globals(),
            contextlib.ExitStack() as cleanup,
        ):
            yield cleanup


@contextlib.contextmanager
def _restore_globals() -> Iterator[None]:
    """Give the caller back its random state, and the current instances of mmengine."""
    rng_state = checkpoint.get_rng_state()
    kinds = (MMLogger, MessageHub, Visualizer)
    instances = [(kind._instance_dict, set(kind._instance_dict)) for kind in kinds]
    try:
        yield
    finally:
        checkpoint.set_rng_state(rng_state)
        for by_name, previous in instances:  # the current instance is the last one
            for name in set(by_name) - previous:
                del by_name[name]


def _start_job(
    cfg: Mapping[str, Any],
    work_dir: Path,
    resume: str | Path | None,
    launcher: str,
    find_weights: FindWeights | None,
    init_root: Path | None = None,
    command: str = "train",
    draws: bool = False,
    trial_step: bool = True,
) -> tuple[Job, list[str]]:
    """Check a run and train its init configs; return it with lines for its log, still unwritten."""
    init_root = init_root or work_dir.parent
    resume_file = find_resume_checkpoint(work_dir, resume)
    if not (work_dir / "last.pth").is_file():  # any run may be trained further, if its config fits
        provenance.check_owner(work_dir, command, "--work-dir")
    log_every, folder = parse_section(cfg, "train").log_every, str(work_dir)
    progress = build({"type": "hooks/progress", "every": log_every, "folder": folder}, "train")
    messages = []

    def say(message: str) -> None:
        messages.append(message)
        log_rank_zero(message)

    if resuming := resume_file is not None:
        cfg = config_to_resume(cfg, resume_file, log_rank_zero)
    dataset = check_inputs(
        cfg, work_dir, resuming=resuming, init_root=init_root, find_weights=find_weights
    )
    if not resuming:
        for note in get_notes(cfg):
            say(note)
        if (offline_cfg := config_to_start(cfg)) is not cfg:
            cfg = offline_cfg
            say(OFFLINE_MESSAGE)
        try_pending_runs(cfg, work_dir, init_root, find_weights, draws)
        for name, init_dir, init_cfg in untrained_init_configs(cfg, work_dir, init_root):
            say(f"train.init: training {name} first, for the initial weights")
            train(init_cfg, init_dir, resume="auto", launcher=launcher, find_weights=find_weights)
    job = Job(cfg, work_dir, resume_file, init_root, find_weights, draws, trial_step, dataset)
    job.progress = progress
    messages += [f"warning: {text}" for text in job.warnings]
    for note in (*job.init_notes, *describe_trained_losses(job.module)):
        say(note)
    return job, messages


def _prepare_module(job: Job) -> torch.optim.Optimizer:
    """Put the model on its device, in the form that the settings ask for; return its optimizer."""
    settings, pipeline = job.settings, job.module.pipeline
    job.module.to(select_device())
    if settings.ema is not None:
        job.ema = WeightAverage(pipeline, settings.ema)
    if settings.checkpointing:
        enable_checkpointing(pipeline)
    if settings.compile:
        pipeline.compile()
    return build_optimizer(job.module, settings, job.runner_settings.get("optim_wrapper"))


def _check_training_data(job: Job, command: str) -> dict[str, str]:
    """Return the digests of a run's data, which must be those that it began with."""
    inputs, last = digest_training_data(job.datasets, job.work_dir), job.work_dir / "last.pth"
    if last.is_file():
        path = shell.quote(str(last))
        advice = f"To go on with the new data, give another --work-dir and --resume {path}."
        advice = advice if command == "train" else "Give another --out."
        provenance.check_unchanged(job.work_dir, inputs, advice)
    return inputs


def _train(
    job: Job, messages: list[str], cleanup: contextlib.ExitStack, command: str = "train"
) -> None:
    """Train in a locked folder; nothing is written there until all checks have passed."""
    cfg, work_dir, settings = job.cfg, job.work_dir, job.settings
    (rank, world_size), device = get_dist_info(), select_device()
    has_checkpoint, inputs = (work_dir / "last.pth").is_file(), _check_training_data(job, command)
    optimizer = _prepare_module(job)
    hooks = [
        build({"type": "hooks/summary"}, "train"),  # first: its lines come before the bar
        job.progress,
        build({"type": "hooks/panels", "every": settings.panels_every}, "train"),
        build({"type": "hooks/validation", "every": settings.evaluate_every}, "train"),
        *build_hooks(cfg),
    ]
    if rank == 0:
        for run_dir in (work_dir, *(job.init_root / n for n in init_from.init_config_names(cfg))):
            atomic.find_stale_files(run_dir, remove=True)
        for message in messages:
            job.progress.log(message)
    train_dataset = job.datasets("train")
    with use_feature_cache(job.feature_cache):
        prepare_training_data(job, rank, world_size)
        fill_feature_cache(job, rank, world_size)
    if settings.fsdp and world_size > 1:
        job.shard()
        optimizer = build_optimizer(job.module, settings, job.runner_settings.get("optim_wrapper"))
    loader = train_loader(
        job.datasets,
        iterations=settings.iterations,
        batch_size=settings.batch_size,
        seed=settings.seed,
        rank=rank,
        ranks=world_size,
    )
    if rank == 0 and settings.sync_batch_norm and world_size > 1 and device.type != "cuda":
        job.progress.say("train.sync_batch_norm needs GPUs; it is ignored here.")
    runner = make_runner(job, optimizer, loader, hooks, world_size)
    if rank == 0:
        provenance.write_record(work_dir, command, inputs)
        if job.state is None or job.state["iteration"] < settings.iterations:
            remove_results(work_dir, job.state["iteration"] if job.state else 0)
        save_config(cfg, work_dir)
    cleanup.push(lambda _, error, __: job.dashboards.close(_exit_status(error)))
    job.dashboards.start(runner.cfg, resuming=has_checkpoint)
    # images that are augmented anew every time would only fill the disk
    cache = job.feature_cache if job.data.views else None
    with use_feature_cache(cache), use_cudnn_benchmark(settings.cudnn_benchmark):
        runner.train()
    job.datasets.replace("train", train_dataset)  # its images are checked for leaks, and drawn
    job.evaluated().eval()  # images are drawn in evaluation mode, also without scores
    if rank == 0 and settings.measure_images:
        with use_feature_cache(job.feature_cache):
            detector = out_of_distribution.fit_ood_detector(
                job.evaluated(), cfg, dataset=train_dataset
            )
        out_of_distribution.save_ood_detector(detector, work_dir)


def _exit_status(error: BaseException | None) -> Status:
    if error is None:
        return "FINISHED"
    return "KILLED" if isinstance(error, (Interrupted, KeyboardInterrupt)) else "FAILED"


def make_runner(
    job: Job, optimizer: torch.optim.Optimizer, loader: Any, hooks: list[Any], world_size: int
) -> _QuietRunner:
    """Return mmengine's Runner around a job; hooks find the job as ``runner.job``."""
    settings = job.settings
    wrapper = {"type": "MMDistributedDataParallel"}
    cfg = {key: job.cfg[key] for key in SECTION_NAMES if key in job.cfg} | job.runner_settings
    cfg |= {"work_dir": str(job.work_dir), "model_wrapper_cfg": None if job.sharded else wrapper}
    if settings.sync_batch_norm and select_device().type == "cuda":
        cfg["sync_bn"] = "torch"  # wrap_model converts the layers if there are several processes

    def loop(runner: Any, dataloader: Any) -> TrainLoop:
        # a closure: mmengine deep-copies the arguments in a loop's config, including the model
        return TrainLoop(runner, dataloader, job)

    removed_hooks = ["sampler_seed", "logger", "checkpoint"]
    has_custom_hooks = bool(job.runner_settings.get("custom_hooks"))
    if not has_custom_hooks:  # these fill the message hub, and make a GPU wait in every step
        removed_hooks += ["runtime_info", "timer"]
    # mmengine makes a folder for its log
    with (
        tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder,
        warnings.catch_warnings(),
    ):
        # each process would repeat this warning; older torch has no other name for the argument
        warnings.filterwarnings("ignore", "`broadcast_buffers` is deprec")
        runner = _QuietRunner(
            model=job.module,
            work_dir=folder,
            train_dataloader=loader,
            train_cfg={"type": loop},
            optim_wrapper=build_optim_wrapper(
                optimizer, settings, job.runner_settings.get("optim_wrapper")
            ),
            default_hooks=dict.fromkeys(removed_hooks),
            custom_hooks=hooks,
            launcher="pytorch" if world_size > 1 else "none",
            cfg=Config(cfg),
            randomness={"seed": settings.seed},
            log_level="WARNING",
            default_scope=None,  # it would replace the scope of a caller that uses mmengine
            experiment_name=f"{job.work_dir.name}-{os.getpid()}-{next(_RUN_COUNTER)}",
        )
    # for third-party hooks
    runner._work_dir = runner._log_dir = str(job.work_dir)
    runner.optim_wrapper.message_hub = runner.message_hub
    runner.logger.handlers[:] = [_LogHandler(job.progress)]
    if has_custom_hooks or settings.hooks or job.runner_settings.get("visualizer"):
        runner.visualizer = job.dashboards.build_visualizer(runner.experiment_name)
    runner.job = job
    return runner


__all__ = ["Hook", "Interrupted", "resume_command", "train", "train_and_evaluate"]
