"""Build a job from a config, for a new run or from a checkpoint."""

import json
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import torch
from mmengine.dist import get_dist_info
from torch import nn

from registry.build import build, build_initialized, build_model
from registry.composition.frozen_parts import describe_random_parts
from registry.composition.inferences import get_inferences
from registry.config.loaded import get_load_record
from registry.config.runner_keys import runner_settings
from registry.config.sections import Train, parse_section
from registry.data.feature_cache import FeatureCache
from registry.data.loader import LazyDatasets
from registry.data.record_framing import list_finders, match_prior_to_frames, record_framing
from registry.data.sample_images import sample_images
from registry.evaluation.evaluator import build_split_metrics
from registry.field_checks import drop_unscorable
from registry.framing import FRAMING_KEY, Framing, stated_options
from registry.initialization import LoadedTensors
from registry.io import checkpoint
from registry.io.run_record import RunRecord, read_framing, read_run_record
from registry.migrations.training_state import keep_batch_per_process, keep_rotation
from registry.runtime.device import select_device
from registry.runtime.distributed import log_rank_zero, show_status
from registry.runtime.modules import to_channels_last
from registry.runtime.precision import (
    EXACT,
    PRECISION_KEY,
    PrecisionPlan,
    choose_precision,
    describe_precisions,
)
from registry.training.batch_division import choose_total, divide_batch, keep_global_batch_size
from registry.training.engine.dashboards import Dashboards
from registry.training.initial_weights import CREDITS_KEY, FindWeights, load_initial_weights
from registry.training.job import Job
from registry.training.job_report import JobReport
from registry.training.job_setup import JobSetup
from registry.training.job_state import TrainingState
from registry.training.resume_checks import check_resumable
from registry.training.resume_settings import describe_changes
from registry.training.step import TrainModule
from registry.training.trial.dry_run_errors import check_silent_misfits, explain_misfits

Config = Mapping[str, Any]


class _Checkpoint(NamedTuple):
    """The checkpoint from which a run resumes."""

    file: Path
    contents: dict[str, Any]


def build_job(
    cfg: Config,
    work_dir: Path,
    resume: Path | None = None,
    *,
    init_root: Path | None = None,
    find_weights: FindWeights | None = None,
    datasets: LazyDatasets | None = None,
    config_name: str | None = None,
) -> Job:
    """Build the datasets, the model and the losses of a run, without writing to its folder.

    Args:
        cfg: the resolved config.
        work_dir: the folder that will receive all files of the run.
        resume: the checkpoint to continue from; None for a new run.
        init_root, find_weights: as for :func:`registry.training.runner.train_and_evaluate`.
        datasets: the config's datasets, if they are already built.
        config_name: the name to store in the record of a new run.

    Raises:
        ConfigError: the config, the data or the checkpoint is invalid.
    """
    dashboards = Dashboards(runner_settings(cfg).get("visualizer"), work_dir)
    load_record = get_load_record(cfg)
    if resume is None:
        saved = None
        record = RunRecord(config=config_name, inferred=get_inferences(cfg))
    else:
        saved = _Checkpoint(resume, checkpoint.load(resume))
        record = read_run_record(saved.contents, resume.parent)
        cfg = keep_rotation(keep_batch_per_process(cfg, saved.contents), saved.contents)
        check_resumable(saved.contents, resume, cfg)

    init_root = init_root or work_dir.parent
    setup, module = _build_setup(cfg, work_dir, saved, init_root, find_weights, datasets)
    state = TrainingState(setup, module)
    if saved is not None:
        state.accept_checkpoint(saved.contents)

    finders, mask_supervision = list_finders(setup.datasets("train"))
    record = replace(record, finders=finders, mask_supervision=mask_supervision)
    if load_record:
        record = replace(record, options=sorted({*record.options, *load_record.options}))
    progress = build(
        {"type": "hooks/progress", "every": setup.settings.log_every, "folder": str(work_dir)},
        "train",
    )
    return Job(setup, state, JobReport(record), progress, dashboards)


def _build_setup(
    cfg: Config,
    work_dir: Path,
    saved: _Checkpoint | None,
    init_root: Path,
    find_weights: FindWeights | None,
    datasets: LazyDatasets | None,
) -> tuple[JobSetup, TrainModule]:
    """Return the setup, and the module from which its metrics, credits and precision follow."""
    settings = _choose_settings(cfg, saved)
    data = parse_section(cfg, "data")
    datasets = datasets or LazyDatasets(data)
    feature_cache = _make_feature_cache(settings)
    # The metrics are built now, so that a mistake in them is reported before training.
    metrics, left_out = build_split_metrics(cfg, datasets) if cfg.get("evaluate") else ({}, [])
    framing = _find_framing(cfg, datasets, saved)
    match_prior_to_frames(cfg, datasets)
    datasets("val")  # likewise reports missing data now

    loaded = LoadedTensors()
    pipeline, losses, transforms = _build_components(cfg, settings, loaded, is_new=saved is None)
    if saved is None:
        with loaded:
            cfg, notes = load_initial_weights(
                pipeline, cfg, init_root, find_weights, framing=framing
            )
        notes += describe_random_parts(pipeline, cfg, loaded.find(pipeline))
    else:
        saved_cfg = json.loads(saved.contents["config"])
        notes = [*describe_changes(cfg, saved_cfg, saved.file)]
        if credits := saved_cfg.get(CREDITS_KEY):
            cfg = {**cfg, CREDITS_KEY: credits}
    left_out += drop_unscorable(metrics, pipeline)
    module = to_channels_last(TrainModule(pipeline, losses, transforms))
    plan = _plan_precision(module, datasets, settings, saved)
    feature_cache.precision = plan.precision

    setup = JobSetup(
        cfg=cfg,
        work_dir=work_dir,
        init_root=init_root,
        resume=None if saved is None else saved.file,
        settings=settings,
        data=data,
        runner_settings=runner_settings(cfg),
        datasets=datasets,
        framing=framing,
        feature_cache=feature_cache,
        scored=bool(metrics),
        left_out=tuple(left_out),
        init_notes=(*notes, *describe_precisions(plan.networks)),
    )
    return setup, module


def _choose_settings(cfg: Config, saved: _Checkpoint | None) -> Train:
    """Return the section ``train`` with the batch size of this process."""
    settings = parse_section(cfg, "train")
    if saved is not None:
        return keep_global_batch_size(settings, saved.contents, saved.file)
    world_size = get_dist_info()[1]
    return divide_batch(settings, choose_total(settings, world_size), world_size)


def _make_feature_cache(settings: Train) -> FeatureCache:
    feature_cache = FeatureCache(log_rank_zero)
    if settings.fsdp and get_dist_info()[1] > 1:
        # All processes must run a sharded backbone together, so none may skip it on a cache hit.
        feature_cache.enabled = False
    return feature_cache


def _find_framing(cfg: Config, datasets: LazyDatasets, saved: _Checkpoint | None) -> Framing:
    """Return the framing of the training data, completed by the options in the checkpoint."""
    framing = record_framing(cfg, datasets("train"))
    if saved is not None and FRAMING_KEY in saved.contents:
        return stated_options(read_framing(cfg, saved.contents)) | framing
    return framing


def _build_components(
    cfg: Config, settings: Train, loaded: LoadedTensors, *, is_new: bool
) -> tuple[nn.Module, Mapping[str, nn.Module], Any]:
    """Seed torch, and return the pipeline, the losses and the batch transforms.

    ``loaded`` records which tensors the pipeline fills with pretrained weights. A resumed run
    skips the initialisation of pipeline and losses, since its checkpoint has their weights.
    """
    show_status("building the model ...")
    torch.manual_seed(settings.seed)
    if get_inferences(cfg, "failure"):
        check_silent_misfits(cfg)
    with explain_misfits(cfg), loaded:
        pipeline = build_model(cfg, to_fill=not is_new)
    build_losses = build_initialized if is_new else build
    losses = build_losses(cfg.get("losses", {}), "losses", "losses")
    transform_nodes = list(parse_section(cfg, "data").transforms)
    return pipeline, losses, build_initialized(transform_nodes, "data.transforms", "transforms")


def _plan_precision(
    module: TrainModule, datasets: LazyDatasets, settings: Train, saved: _Checkpoint | None
) -> PrecisionPlan:
    """Choose the precision of the frozen networks; a resumed run keeps its checkpoint's."""
    # In distillation, the student has no frozen network, but the teacher in its dataset has.
    teacher = getattr(datasets("train"), "teacher_network", None)
    return choose_precision(
        nn.ModuleDict({"teacher": teacher}) if isinstance(teacher, nn.Module) else module,
        select_device(),
        begun=None if saved is None else saved.contents.get(PRECISION_KEY, EXACT),
        sample=lambda count: sample_images(datasets("train"), count),
        is_training=True,
        is_sharded=settings.fsdp,
    )
