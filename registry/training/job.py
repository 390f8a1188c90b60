"""One training run, as the loop, the hooks and the caller of ``registry.train`` see it."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch
from mmengine.dist import get_dist_info
from torch import nn

from registry.config.sections import Data, Train
from registry.data.feature_cache import use_feature_cache
from registry.data.loader import LazyDatasets
from registry.evaluation.evaluator import evaluate, write_metrics
from registry.evaluation.rows import name_scores
from registry.findings import Finding
from registry.framing import Framing
from registry.io import provenance
from registry.runtime.device import describe_hardware, select_device
from registry.runtime.distributed import copy_buffers_of_first_process
from registry.training.engine.dashboards import Dashboards
from registry.training.job_report import JobReport
from registry.training.job_setup import JobSetup
from registry.training.job_state import TrainingState
from registry.training.optim.optimizer import lr_factor
from registry.training.step import TrainModule

# Of a run: an untrained decoder or critic would undo what train.teacher has taught the encoder.
RESTING_SHARE = 1 / 3


@dataclass(frozen=True, slots=True, eq=False, repr=False)
class Job:
    """One training run in one folder: a fixed setup, a training state and a report.

    ``registry.train`` returns the job, and hooks get it as ``runner.job``. All attributes are
    read-only. The properties are shortcuts to the most used attributes of the three parts.

    Attributes:
        setup: the config, the folders and the data, which are fixed before the first step.
        state: the weights, their moving average and the iteration.
        report: the findings, the scores and the summary.
        progress: the hook that writes the log and shows the progress.
        dashboards: the visualisation backends, which receive losses, scores and panels.
    """

    setup: JobSetup
    state: TrainingState
    report: JobReport
    progress: Any
    dashboards: Dashboards

    @property
    def cfg(self) -> Mapping[str, Any]:
        """The resolved config."""
        return self.setup.cfg

    @property
    def work_dir(self) -> Path:
        """The folder that receives all files of the run."""
        return self.setup.work_dir

    @property
    def settings(self) -> Train:
        """The config's section ``train``. Its ``batch_size`` is the batch of this process."""
        return self.setup.settings

    @property
    def data(self) -> Data:
        """The config's section ``data``."""
        return self.setup.data

    @property
    def datasets(self) -> LazyDatasets:
        """The datasets by split, as in ``job.datasets("train")``."""
        return self.setup.datasets

    @property
    def framing(self) -> Framing:
        """How the training frames are cropped and resized; see :mod:`registry.framing`."""
        return self.setup.framing

    @property
    def module(self) -> TrainModule:
        """The module that is trained, with the attributes ``pipeline`` and ``losses``."""
        return self.state.module

    @property
    def iteration(self) -> int:
        """The number of completed iterations at the last checkpoint."""
        return self.state.iteration

    @property
    def findings(self) -> tuple[Finding, ...]:
        """The results of the checks on the data and on the trained model."""
        return self.report.findings

    @property
    def rows(self) -> list[dict[str, Any]]:
        """The test scores, as in ``metrics.json``; empty until :meth:`score` has run."""
        return self.report.rows

    @property
    def summary(self) -> str:
        """The result as text, which ``registry.train`` prints."""
        return self.report.summary

    def evaluated(self) -> nn.Module:
        """Return the pipeline to evaluate, which is the moving average if ``train.ema`` is set.

        In a sharded run, the first process gets an unsharded copy. The loop updates that copy for
        each panel and validation, and at the end.
        """
        return self.state.evaluated()

    def score(self, *, together: bool = False) -> list[dict[str, Any]]:
        """Evaluate the last weights on the test set, fill ``rows`` and write ``metrics.json``.

        Args:
            together: all processes make this call, and split the batches between them. A sharded
                model is still scored by the first process, which alone has all of its weights.

        Returns:
            The rows; see :func:`registry.evaluation.evaluator.evaluate`. They are empty if no
            metric applies (``setup.left_out`` says why), and in all processes but the first.
        """
        rank, world_size = get_dist_info()
        together = together and world_size > 1 and not self.state.sharded
        if not self.setup.scored or (rank and not together):
            return []
        pipeline = self.evaluated()
        if together:
            copy_buffers_of_first_process(pipeline)
        start = self.state.broadcast_start_weights() if together else self.state.start_weights
        metrics: dict[str, Any] = {}
        with use_feature_cache(self.setup.feature_cache):
            rows = evaluate(
                pipeline, self.cfg, "last", self.datasets, metrics, together=together, start=start
            )
        if rank:
            return []
        self.report.set_scores(rows, metrics)
        write_metrics(rows, self.work_dir / "metrics.json")
        provenance.record_scores(self.work_dir)
        self.dashboards.add_scalars(name_scores(rows), self.iteration)
        return rows

    def set_lr(self, optimizer: torch.optim.Optimizer, iteration: int) -> None:
        """Set each parameter group's learning rate, which depends only on the iteration."""
        for group in optimizer.param_groups:
            if group.get("is_taught"):
                group["rests"] = iteration < RESTING_SHARE * self.settings.iterations
        if "param_scheduler" in self.setup.runner_settings:  # mmengine's hook sets it
            return
        factor = lr_factor(self.settings.lr_factors, iteration)
        for group in optimizer.param_groups:
            group["lr"] = group["initial_lr"] * factor

    def save(self, runner: Any, iteration: int) -> None:
        """Write ``last.pth``, from which the run resumes exactly; all processes must call this."""
        self.state.save(runner, iteration, self.report.record)

    def save_weights(self, iteration: int, name: str) -> None:
        """Write the evaluated weights to ``work_dir/name``; a run cannot resume from that file."""
        self.state.save_weights(iteration, name, self.report.record)

    def save_record(self) -> None:
        """Write ``record.json`` with the findings so far, and the device if steps remain."""
        if self.iteration < self.settings.iterations:
            device = select_device()
            name = torch.cuda.get_device_name(device) if device.type == "cuda" else device.type
            world_size = get_dist_info()[1]
            self.report.add_hardware(describe_hardware(name, torch.get_num_threads(), world_size))
        self.report.save_record(self.work_dir)
