"""Train a recipe that has data: its parts by their configs, and then any calibration."""

import json
from collections.abc import Mapping
from copy import deepcopy
from pathlib import Path
from typing import Any

import numpy as np
import torch
from mmengine.dist import get_rank

from components.data.formats.coco import read_coco
from components.data.media.frame import Frame
from components.data.media.images import read_image
from components.ops.stats.calibration import TOLERANCE, UNCALIBRATED, fit_calibration
from registry.build import build_model, resolve
from registry.composition.inferences import INFERRED_KEY, NOTES_KEY
from registry.config import init_from
from registry.config.init_from import flatten
from registry.config.loader import load_config
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets, collate, to_batch
from registry.errors import ConfigError
from registry.evaluation.evaluator import applicable_metrics, build_metrics, evaluate, write_metrics
from registry.io import checkpoint, provenance
from registry.io.run_record import RunRecord
from registry.runtime.device import select_device
from registry.runtime.distributed import leave_together
from registry.thresholds import THRESHOLDS_KEY
from registry.training.initial_weights import load_initial_weights
from registry.training.runner import train_init_stages, training_context
from registry.training.stages import Stage, find_init_dirs, list_stages
from registry.training.trial.preflight import try_stages
from registry.training.work_dir import find_resume_checkpoint, load_pipeline
from zoo.models.load import load
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.inference.chain.loop import Chain
from zoo.tracking.inference.chain.pose import PoseEstimator
from zoo.tracking.training.assembly import assemble_run, write_run
from zoo.tracking.training.presence import calibrate_presence
from zoo.training.initial_weights import initial_weights

BATCH_SIZE = 16


def train_recipe(
    recipe: Mapping[str, Any] | str | Path,
    work_dir: Path,
    *,
    resume: str | None = None,
    launcher: str = "none",
    name: str | None = None,
) -> list[dict[str, Any]]:
    """Train the parts of a recipe beside ``work_dir``, and write the whole model there as a run.

    The run gets the history of the part that ``train.init`` names first, or of an ensemble's
    ``encoder``. An ensemble's scores are also calibrated.

    The arguments are as for :func:`registry.training.runner.train`; ``name`` is for the record.

    Returns:
        The rows of its ``metrics.json``; none in the further processes of a distributed run.

    Raises:
        ConfigError: the recipe, the config of a part or their data are wrong.
        Interrupted: Ctrl-C; ``resume="auto"`` goes on.
    """
    cfg = load_config(recipe)
    init = cfg["train"]["init"]
    part = "encoder" if _needs_calibration(cfg) else next(iter(init), "PART")
    main = init_from.split_reference(init.get(part, ""))[0]
    if main not in cfg.get("origins", {}):
        raise ConfigError(
            "train: a config with only train.init is a recipe, which needs a config in "
            f"train.init.{part}. For any other model, add train.iterations."
        )
    if resume not in (None, "auto"):
        raise ConfigError("--resume: each part of a recipe has its own checkpoint. Name none.")
    with training_context(work_dir, launcher, None):
        provenance.check_owner(work_dir, "train", "--work-dir")
        # The record says from what the run was calibrated, which its config.json no longer does.
        is_finished = find_resume_checkpoint(work_dir, resume) and _settings(cfg) in (
            _settings(provenance.read_record(work_dir).get("recipe") or {}),
            _settings(load_config(work_dir / "config.json")),
        )
        if not is_finished:
            train_init_stages(_try_recipe(cfg, work_dir), launcher, initial_weights)
        with leave_together():
            if get_rank() != 0:
                return []
            if not is_finished:
                provenance.update_record(work_dir, command="train", recipe=None)
                main_run = find_init_dirs(cfg, work_dir.parent)[main]
                _assemble(deepcopy(dict(cfg)), main_run, work_dir, name)
                provenance.update_record(work_dir, recipe=cfg)
            return _score(work_dir)


def _needs_calibration(cfg: Mapping[str, Any]) -> bool:
    """Return whether a recipe's pipeline asks for its scores to be calibrated on ``data.train``."""
    return bool(getattr(resolve(cfg["model"]["type"], "model"), "needs_calibration", False))


def _settings(cfg: Mapping[str, Any]) -> dict[str, Any]:
    return {k: v for k, v in flatten(cfg) if not k.endswith((NOTES_KEY, INFERRED_KEY))}


def join_frozen_parts(cfg: Mapping[str, Any], work_dir: Path, name: str | None = None) -> None:
    """Write the run of a config whose parts need no training, or have trained weights to take.

    Raises:
        ConfigError: a part has parameters to train, or the folder holds a run that was trained.
    """
    model = build_model(cfg)
    taken = tuple("" if part == "pipeline" else f"{part}." for part in cfg["train"]["init"])
    trained = (name for name, value in model.named_parameters() if value.requires_grad)
    if untrained := [name for name in trained if not name.startswith(taken)]:
        raise ConfigError(
            f"train: this config trains nothing, so model.{untrained[0]} would stay as it was "
            "initialised. Use parts that are pretrained and frozen, or add train.iterations."
        )
    cfg, _ = load_initial_weights(model, cfg, work_dir.parent, initial_weights)
    with training_context(work_dir, "none", "cpu"):
        provenance.check_owner(work_dir, "train", "--work-dir")
        if (last := work_dir / "last.pth").is_file() and checkpoint.load(last)["iteration"]:
            raise ConfigError(f"{work_dir} holds a run of another config. Give another --work-dir.")
        provenance.update_record(work_dir, command="train")
        weights = {f"pipeline.{key}": value for key, value in model.state_dict().items()}
        state = {"iteration": 0, "config": json.dumps(cfg, indent=2), "model": weights}
        write_run(state, work_dir, RunRecord(config=name))


def _try_recipe(cfg: Mapping[str, Any], work_dir: Path) -> list[Stage]:
    """Return the stages of a recipe, whose mistakes must be found before hours of training."""
    if (work_dir / "last.pth").is_file() and "recipe" not in provenance.read_record(work_dir):
        raise ConfigError(f"{work_dir} holds a run of another config. Give another --work-dir.")
    try:
        stages = list_stages(Stage(cfg, work_dir, work_dir.parent))
        crops = LazyDatasets(parse_section(cfg, "data"))("train")
        if _needs_calibration(cfg) and (crops is None or not crops.keypoint_names):
            raise ConfigError("data.train: a recipe needs labelled crops to calibrate its scores.")
        if cfg.get("presence_frames"):
            read_coco(Path(cfg["presence_frames"]))
        try_stages(stages, initial_weights)
    except (ConfigError, OSError) as error:
        if cfg.get("data_command") and isinstance(error.__cause__ or error, FileNotFoundError):
            advice = f"The data of this config are written by: {cfg['data_command']}"
            raise ConfigError(f"{error}\n{advice}") from error
        raise
    return stages


def _assemble(cfg: dict[str, Any], main_run: Path, work_dir: Path, name: str | None) -> None:
    """Write the run of a recipe whose parts are trained, with all that is calibrated in it."""
    model = build_model(cfg)
    cfg, _ = load_initial_weights(model, cfg, work_dir.parent, initial_weights)
    if _needs_calibration(cfg):
        crops = LazyDatasets(parse_section(cfg, "data"))("train")
        cfg["keypoint_names"] = list(cfg.get("keypoint_names") or crops.keypoint_names)
        cfg["model"]["calibration"] = _calibrate_scores(model.eval().to(select_device()), crops)
    assemble_run(model.cpu(), cfg, main_run, work_dir, name)
    if file := cfg.get("presence_frames"):
        presence = {"min_presence": _calibrate_presence(work_dir, Path(file))}
        cfg["model"][THRESHOLDS_KEY] = (cfg["model"].get(THRESHOLDS_KEY) or {}) | presence
        assemble_run(model, cfg, main_run, work_dir, name)


def _calibrate_scores(model: Any, crops: Any) -> list[float]:
    """Return the ``calibration`` of a model from a dataset that it has not learned."""
    model.calibration, rng, masses, errors = UNCALIBRATED, np.random.default_rng(0), [], []
    for start in range(0, len(crops), BATCH_SIZE):
        items = [crops.sample(index, rng) for index in range(len(crops))[start:][:BATCH_SIZE]]
        batch: Any = to_batch(collate(items), select_device())
        found: Any = model.predict(batch.target).landmarks
        masses.append(found.score)
        errors.append((found.xy - batch.keypoints).norm(dim=-1))
    error = torch.cat(errors)
    is_right = torch.where(error.isnan(), error, (error < TOLERANCE).float())
    return [round(value, 3) for value in fit_calibration(torch.cat(masses), is_right).tolist()]


def _calibrate_presence(run: Path, file: Path) -> float:
    """Return ``min_presence`` from the frames of a COCO file, of which some have no box."""
    model, labels = load(run, device=str(select_device())), read_coco(file)
    detection, groups = TopDown.of_model(model, 1), list(labels.rows_by_frame())
    if labels.boxes is None or len({not len(rows) for rows in groups}) < 2:
        raise ConfigError(f"presence_frames: '{file}' needs frames with a box, and some without.")
    zooms = labels.boxes[:, 2:].max(axis=1) / model.instance_detector.crop_sides[1]
    scores: tuple[list[float], list[float]] = ([], [])
    for name, rows in zip(labels.frames, groups):
        zoom = zooms[rows][0] if len(rows) else zooms.mean()
        chain = Chain(detection, PoseEstimator(model), zoom=float(zoom))
        [found] = chain.step([Frame(read_image(file.parent / name))]).estimates
        scores[not len(rows)].append(found.scores.max(initial=0.01))
    return calibrate_presence(*map(np.array, scores))


def _score(run: Path) -> list[dict[str, Any]]:
    cfg, file = load_config(run / "config.json"), run / "metrics.json"
    datasets = LazyDatasets(parse_section(cfg, "data"))
    is_due = cfg.get("evaluate") and not file.is_file()
    if is_due and applicable_metrics(build_metrics(cfg), datasets)[0]:
        write_metrics(evaluate(load_pipeline(cfg, run / "last.pth"), cfg, "last", datasets), file)
        provenance.record_scores(run)
    return list(json.loads(file.read_bytes())) if file.is_file() else []
