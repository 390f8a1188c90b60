"""One training run in one folder: its model, data and checkpoints."""

import copy
import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import torch
from mmengine.dist import get_dist_info, get_rank
from torch import nn
from torch.optim.swa_utils import AveragedModel

from registry.build import build, build_initialized, build_model
from registry.composition.frozen_parts import describe_random_parts
from registry.composition.inferences import get_inferences
from registry.config.runner_keys import runner_settings
from registry.config.sections import Data, Train, parse_section
from registry.data.feature_cache import FeatureCache, use_feature_cache
from registry.data.loader import LazyDatasets
from registry.data.record_framing import list_finders, match_prior_to_frames, record_framing
from registry.data.sample_images import sample_images
from registry.evaluation.evaluator import build_split_metrics, evaluate, write_metrics
from registry.evaluation.rows import name_scores
from registry.field_checks import drop_unscorable
from registry.findings import Finding
from registry.framing import FRAMING_KEY, stated_options
from registry.initialization import LoadedTensors
from registry.io import checkpoint, provenance
from registry.io.run_record import RECORD_KEY, RunRecord, read_framing, read_run_record
from registry.io.start_weights import Weights, with_start
from registry.migrations.training_state import keep_batch_per_process, keep_rotation
from registry.runtime.device import select_device
from registry.runtime.distributed import copy_buffers_of_first_process, log_rank_zero, show_status
from registry.runtime.modules import to_channels_last
from registry.runtime.precision import EXACT, PRECISION_KEY, choose_precision, describe_precisions
from registry.training import job_state
from registry.training.batch_division import choose_total, divide_batch
from registry.training.engine.dashboards import Dashboards
from registry.training.initial_weights import CREDITS_KEY, FindWeights, load_initial_weights
from registry.training.optim.optimizer import lr_factor
from registry.training.resume_checks import check_resumable
from registry.training.resume_settings import describe_changes
from registry.training.step import TrainModule
from registry.training.trial.dry_run_errors import check_silent_misfits, explain_misfits


class Job:
    """One training run in one folder: what the loop and the hooks share.

    Args:
        cfg: resolved config.
        work_dir: everything is written below it.
        resume: checkpoint to continue from, or None.
        init_root, find_weights: as for :func:`registry.training.runner.train_and_evaluate`.
        datasets: those of the config, if they are built already.

    Attributes:
        module: pipeline and losses.
        ema: the averaged pipeline, or None.
        sharded: whether the module's parameters are divided between the processes.
        settings, data: the sections ``train`` and ``data`` of the config. The batch in
            ``settings`` is this process's share of a step.
        runner_settings: those of mmengine's keys in the config that take effect.
        datasets: the datasets of the config, built once.
        feature_cache: for the outputs of frozen backbones.
        record: how the run was made.
        findings: what the checks of its data and of its result have found.
        framing: how the training frames are made; see :mod:`registry.framing`.
        left_out: one line for each score that is skipped, with the reason.
        scored: whether any metric has data to be computed on.
        init_notes: lines on what gets no weights from ``train.init``, on the settings that resuming
            changes, and on the precisions.
        warnings: those of the trial step, for the log.
        data_descriptions: what it uses of each dataset, in words.
        data_warnings: those on data that do not suit the run, which its summary repeats.
        progress: the hook that logs and prints progress.
        dashboards: the visualisation backends, which get losses, scores and panels.
        iteration: the number of iterations done, as of the last checkpoint.
        rows: the scores, see :meth:`score`.
        metrics: the metrics after evaluation on the test set, by protocol.
        summary: the result as text; ``train_and_evaluate`` fills ``rows`` and ``summary``.

    Raises:
        ConfigError: the config, the data or the checkpoint is wrong; nothing has been written.
    """

    progress: Any
    rows: Sequence[dict[str, Any]] = ()
    init_notes: Sequence[str] = ()
    warnings: Sequence[str] = ()
    data_descriptions: Mapping[str, str] = {}
    data_warnings: Sequence[str] = ()
    summary: str = ""
    iteration = 0
    sharded = False
    _unsharded: nn.Module | None = None  # the first process's copy of a sharded pipeline
    _start: Weights | None = None  # its copy of the weights before the run's first step

    def __init__(
        self,
        cfg: Mapping[str, Any],
        work_dir: Path,
        resume: Path | None = None,
        init_root: Path | None = None,
        find_weights: FindWeights | None = None,
        datasets: LazyDatasets | None = None,
    ) -> None:
        self.cfg, self.work_dir, self.resume = cfg, work_dir, resume
        self.init_root = init_root or work_dir.parent  # holds the runs named in train.init
        self.settings: Train = parse_section(cfg, "train")
        self.data: Data = parse_section(cfg, "data")
        self.runner_settings = runner_settings(cfg)
        self.dashboards = Dashboards(self.runner_settings.get("visualizer"), work_dir)
        self.state: dict[str, Any] | None = None  # of the checkpoint, until it is restored
        self.record = RunRecord(inferred=get_inferences(cfg))
        self.findings: list[Finding] = []
        if resume is None:
            world_size = get_dist_info()[1]
            total = choose_total(self.settings, world_size)
            self.settings = divide_batch(self.settings, total, world_size)
        else:
            self.state = checkpoint.load(resume)
            self.record = read_run_record(self.state, resume.parent)
            self.cfg = cfg = keep_rotation(keep_batch_per_process(cfg, self.state), self.state)
            check_resumable(self.state, resume, cfg)
            stored = json.loads(self.state["config"])
            self.init_notes = describe_changes(cfg, stored, resume)
            stated = parse_section(cfg, "train")
            self.settings = job_state.keep_global_batch_size(stated, self.state, resume)
            if rows := stored.get(CREDITS_KEY):
                self.cfg = {**cfg, CREDITS_KEY: rows}
        self.datasets = datasets or LazyDatasets(self.data)
        self.feature_cache = FeatureCache(log_rank_zero)
        if self.settings.fsdp and get_dist_info()[1] > 1:
            # all processes must run a sharded backbone together, whichever images they have cached
            self.feature_cache.enabled = False
        metrics: dict[str, Any] = {}
        self.left_out: list[str] = []
        if cfg.get("evaluate"):  # find mistakes there before training, not after it
            metrics, self.left_out = build_split_metrics(cfg, self.datasets)
        self.metrics: dict[str, Any] = {}
        self.framing = record_framing(cfg, self.datasets("train"))
        if self.state is not None and FRAMING_KEY in self.state:
            self.framing = stated_options(read_framing(cfg, self.state)) | self.framing
        self.record.finders, self.record.mask_supervision = list_finders(self.datasets("train"))
        match_prior_to_frames(cfg, self.datasets)
        self.datasets("val")
        show_status("building the model ...")
        torch.manual_seed(self.settings.seed)
        if get_inferences(cfg, "failure"):
            check_silent_misfits(cfg)
        with explain_misfits(cfg), LoadedTensors() as loaded:
            pipeline = build_model(cfg, to_fill=resume is not None)
        build_losses = build_initialized if resume is None else build  # a checkpoint has theirs
        losses = build_losses(cfg.get("losses", {}), "losses", "losses")
        transforms = build_initialized(list(self.data.transforms), "data.transforms", "transforms")
        if resume is None:
            with loaded:
                self.cfg, notes = load_initial_weights(
                    pipeline, cfg, self.init_root, find_weights, framing=self.framing
                )
            self.init_notes = notes + describe_random_parts(pipeline, cfg, loaded.find(pipeline))
        self.left_out += drop_unscorable(metrics, pipeline)
        self.scored = bool(metrics)
        self.module = TrainModule(pipeline, losses, transforms)
        to_channels_last(self.module)
        # A student has no frozen network, but the teacher in its data has.
        teacher = getattr(self.datasets("train"), "_teacher_network", None)
        plan = choose_precision(
            self.module if teacher is None else nn.ModuleDict({"teacher": teacher}),
            select_device(),
            begun=None if self.state is None else self.state.get(PRECISION_KEY, EXACT),
            sample=lambda count: sample_images(self.datasets("train"), count),
            is_training=True,
            is_sharded=self.settings.fsdp,
        )
        self.feature_cache.precision = plan.precision
        self.init_notes = [*self.init_notes, *describe_precisions(plan.networks)]
        self.ema: AveragedModel | None = None
        if self.state is not None:
            job_state.restore_start(self, self.state)
            job_state.check(self, self.state, str(resume))

    def evaluated(self) -> nn.Module:
        """Return the pipeline to evaluate: the averaged one if the run keeps an average.

        In a sharded run, the first process gets an unsharded copy with the weights of the last
        `gather`.
        """
        if self._unsharded is not None:
            return self._unsharded
        return self.ema.module if self.ema is not None else self.module.pipeline

    def shard(self) -> None:
        """Shard the parameters across the processes; build the optimizer afterwards."""
        from registry.training.memory import fsdp  # slow to import

        if get_rank() == 0:
            self._unsharded = copy.deepcopy(self.module.pipeline)
        fsdp.shard(self.module)
        self.sharded = True

    def gather(self) -> None:
        """Update the unsharded copy of a sharded pipeline; all processes must call this."""
        weights = job_state.gather(self, self.module.pipeline.state_dict())
        if self._unsharded is not None:
            self._unsharded.load_state_dict(weights)

    def score(self, *, together: bool = False) -> list[dict[str, Any]]:
        """Evaluate the last weights and write ``metrics.json``.

        Args:
            together: all processes make this call, and share the batches. A sharded model is
                still scored by the first, which alone has all of it.

        Returns:
            The rows, see :func:`registry.evaluation.evaluator.evaluate`; empty if there is nothing
            to score (``left_out``), and in all processes of a distributed run but the first.
        """
        rank, world_size = get_dist_info()
        together = together and world_size > 1 and not self.sharded
        if not self.scored or (rank and not together):
            return []
        pipeline = self.evaluated()
        if together:
            copy_buffers_of_first_process(pipeline)
        start = job_state.share_start(self) if together else self._start
        with use_feature_cache(self.feature_cache):
            rows = evaluate(
                pipeline,
                self.cfg,
                "last",
                self.datasets,
                self.metrics,
                together=together,
                start=start,
            )
        if rank:
            return []
        write_metrics(rows, self.work_dir / "metrics.json")
        provenance.record_scores(self.work_dir)
        self.dashboards.add_scalars(name_scores(rows), self.iteration)
        return rows

    def set_lr(self, optimizer: torch.optim.Optimizer, iteration: int) -> None:
        """Set each group's learning rate, which depends only on the iteration."""
        if "param_scheduler" in self.runner_settings:  # mmengine's hook sets it
            return
        factor = lr_factor(self.settings.lr_factors, iteration)
        for group in optimizer.param_groups:
            group["lr"] = group["initial_lr"] * factor

    def save(self, runner: Any, iteration: int) -> None:
        """Write ``last.pth``, including the random generators and buffers of every rank."""
        self.iteration = iteration
        job_state.save(self, runner)

    def save_weights(self, iteration: int, name: str) -> None:
        """Write the weights to evaluate and their start; the file cannot be resumed from."""
        weights = {f"pipeline.{k}": v for k, v in self.evaluated().state_dict().items()}
        state = {"iteration": iteration, "config": json.dumps(self.cfg), "model": weights}
        state = with_start(state, self._start)
        state |= {FRAMING_KEY: self.framing, RECORD_KEY: self.record.to_json()}
        checkpoint.save(state, self.work_dir / name)

    def restore(self, runner: Any) -> int:
        """Restore model, average, optimizer and generators; return the checkpoint's iteration."""
        assert self.state is not None
        state, self.state = self.state, None
        job_state.restore(self, state, runner)
        self.iteration = int(state["iteration"])
        return self.iteration
