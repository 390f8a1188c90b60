"""mmengine's Runner around a job.

The Runner wraps the model for distributed training and calls the hooks. The loop, the checkpoints
and the optimizer step are ours, because mmengine's cannot resume exactly, clip per parameter group,
or train with CPU processes.
"""

import contextlib
import itertools
import logging
import os
import tempfile
import time
import warnings
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import torch
from mmengine.config import Config
from mmengine.dist import all_gather_object, get_dist_info
from mmengine.logging import MessageHub, MMLogger
from mmengine.model import MMDistributedDataParallel
from mmengine.runner import Runner
from mmengine.visualization import Visualizer

from registry.config.sections import SECTION_NAMES
from registry.io import checkpoint
from registry.runtime.distributed import timed_collectives
from registry.training.job import Job
from registry.training.loop import TrainLoop
from registry.training.step import build_optim_wrapper
from registry.training.sync_batch_norm import synchronize_batch_norm
from registry.training.trial.dry_run import has_unused_parameters

_RUN_COUNTER = itertools.count()  # numbers the runs of this process: mmengine needs unique names


@timed_collectives()  # DDP broadcasts the weights
def wrap_distributed(
    model: torch.nn.Module, *, sync_batch_norm: bool, find_unused_parameters: bool = False
) -> Any:
    """Wrap a model for distributed training on the device that it is on."""
    if sync_batch_norm:
        synchronize_batch_norm(model)
    # With device_ids, DDP would move the whole batch, seeds too, and wait for each copy.
    return MMDistributedDataParallel(
        module=model, broadcast_buffers=False, find_unused_parameters=find_unused_parameters
    )


class _QuietRunner(Runner):  # type: ignore[misc]
    """mmengine's Runner without its dumps of config and environment; config.json replaces them.

    A visualizer is added only when a user's hooks may need one, because it imports matplotlib.
    """

    def setup_env(self, env_cfg: Any) -> None:
        # The base method would change the multiprocessing start method, OpenCV's thread count and
        # environment variables for the whole process.
        self._rank, self._world_size = get_dist_info()
        self._timestamp = time.strftime("%Y%m%d_%H%M%S")

    def build_logger(self, log_level: int | str = "INFO", **_: Any) -> Any:
        # no log file, since it would duplicate log.txt and stay open
        return MMLogger.get_instance(self._experiment_name, log_level=log_level)

    def build_visualizer(self, visualizer: Any = None) -> Any:
        return SimpleNamespace(add_config=lambda cfg: None)

    def wrap_model(self, model_wrapper_cfg: Any, model: Any) -> Any:
        # the base method would move the model to a device of its own choice (MPS on a Mac)
        if not self.distributed or not model_wrapper_cfg:  # a sharded model needs no wrapper
            return model
        return wrap_distributed(
            model,
            sync_batch_norm=self.cfg.get("sync_bn", False),
            find_unused_parameters=bool(self.cfg.get("find_unused_parameters")),
        )

    def _init_model_weights(self) -> None:
        # mmengine broadcasts the first process's weights, which would overwrite the other shards
        if not self.job.state.sharded:
            super()._init_model_weights()

    def dump_config(self) -> None:
        pass

    def _log_env(self, env_cfg: Any) -> None:
        pass


class _LogHandler(logging.StreamHandler):  # type: ignore[type-arg]
    """Forwards the messages of ``runner.logger`` to the terminal and to ``log.txt``."""

    def __init__(self, progress: Any) -> None:
        super().__init__()
        self.setLevel(logging.INFO)
        self.progress = progress

    def emit(self, record: logging.LogRecord) -> None:
        # mmengine's MLflow backend asks for a running server even if it uses a local database
        if get_dist_info()[0] == 0 and "mlflow server is running" not in record.getMessage():
            self.progress.say(record.getMessage())


def make_runner(
    job: Job, optimizer: torch.optim.Optimizer, loader: Any, hooks: list[Any], world_size: int
) -> _QuietRunner:
    """Return mmengine's Runner around a job; hooks find the job as ``runner.job``."""
    settings = job.settings
    wrapper = {"type": "MMDistributedDataParallel"}
    cfg = {key: job.cfg[key] for key in SECTION_NAMES if key in job.cfg}
    cfg |= job.setup.runner_settings
    cfg |= {
        "work_dir": str(job.work_dir),
        "model_wrapper_cfg": None if job.state.sharded else wrapper,
    }
    cfg["sync_bn"] = settings.sync_batch_norm  # wrap_model reads it if there are several processes
    if world_size > 1 and not job.state.sharded and not cfg.get("find_unused_parameters"):
        answers = all_gather_object(has_unused_parameters(job.cfg, job.datasets))
        cfg["find_unused_parameters"] = any(answers)

    def loop(runner: Any, dataloader: Any) -> TrainLoop:
        # a closure: mmengine deep-copies the arguments in a loop's config, including the model
        return TrainLoop(runner, dataloader, job)

    removed_hooks = ["sampler_seed", "logger", "checkpoint"]
    has_custom_hooks = bool(job.setup.runner_settings.get("custom_hooks"))
    if not has_custom_hooks:  # these only fill the message hub, at a GPU sync per step
        removed_hooks += ["runtime_info", "timer"]
    # mmengine always creates a log folder, so it gets a temporary one
    with (
        tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder,
        warnings.catch_warnings(),
    ):
        # each process would repeat this warning
        warnings.filterwarnings("ignore", "`broadcast_buffers` is deprec")
        runner = _QuietRunner(
            model=job.module,
            work_dir=folder,
            train_dataloader=loader,
            train_cfg={"type": loop},
            optim_wrapper=build_optim_wrapper(
                optimizer, settings, job.setup.runner_settings.get("optim_wrapper")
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
    if has_custom_hooks or settings.hooks or job.setup.runner_settings.get("visualizer"):
        runner.visualizer = job.dashboards.build_visualizer(runner.experiment_name)
    runner.job = job
    return runner


@contextlib.contextmanager
def restore_globals() -> Iterator[None]:
    """On exit, restore the RNG state and mmengine's current logger, message hub and visualizer."""
    kinds = (MMLogger, MessageHub, Visualizer)
    instances = [(kind._instance_dict, set(kind._instance_dict)) for kind in kinds]
    try:
        with checkpoint.keep_rng_state():
            yield
    finally:
        for by_name, previous in instances:  # the current instance is the last one
            for name in set(by_name) - previous:
                del by_name[name]
