"""Train the head on pretrained features, for each run and stage."""

import math
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import torch

from components.data.formats.labels import Labels
from components.visualization.images import write_png
from registry.build import build_model
from registry.config.loader import load_config
from registry.config.sections import parse_section
from registry.data.feature_cache import FeatureCache
from registry.data.loader import evenly_spaced
from registry.io import checkpoint
from registry.runtime.device import select_device
from registry.runtime.precision import select_precision
from registry.training.networks import (
    discard_checkpoint,
    length_options,
    train_network,
    trained_weights,
)
from zoo.tracking.fewshot.planning.plan import INIT_DIR, Run, Runs
from zoo.tracking.fewshot.recipe import Recipe
from zoo.tracking.training.labelled_images import write_image_dataset
from zoo.tracking.training.labels.label_table import FrameId, normalize

HEAD_FILE, HEAD_DIR = "head.pth", "head"  # in the folder of a stage: the weights, and their run
IMAGES_DIR = "images"  # beside the stages


def training_config(cfg: dict[str, Any]) -> dict[str, Any]:
    """Return the head's config, in which ``train.amp`` also holds for the backbone."""
    backbone = cfg["model"]["encoder"].get("backbone") or {}
    if backbone.get("type") != "encoders/pretrained" or not cfg["train"].get("amp"):
        return cfg
    return load_config(cfg, {"model.encoder.backbone.amp": backbone.get("amp", True)})


def finetuning_config(cfg: dict[str, Any], recipe: Recipe) -> dict[str, Any]:
    """Return the config that trains the head with its backbone, from that of the head alone."""
    model, settings = cfg["model"], recipe.cfg
    pipeline = {"type": "pipelines/finetuning", "frozen_share": settings["finetuning_frozen_share"]}
    options = {
        "model": {**pipeline, "encoder": model["encoder"], "bottleneck": model["bottleneck"]},
        "data.transforms": model.get("augmentation") or [],
        "train.lr": settings["finetuning_head_lr"],
        "train.groups": {"backbone": {"lr": settings["finetuning_lr"], "clip": 1.0}},
    }
    return load_config({**cfg, "model": options.pop("model")}, options)


def build_feature_encoder(cfg: dict[str, Any]) -> Any:
    """Return the untrained encoder of the head's config, with the backbone that its runs have.

    It is built as the runner builds it, so that this also holds for a backbone with random weights.
    """
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(parse_section(cfg, "train").seed)
        return build_model(training_config(cfg)).encoder


def feature_cache(plan: Runs) -> FeatureCache:
    """Return the cache through which the stages and processes of a ``fit`` share their features."""
    cache = FeatureCache(precision=select_precision(select_device()))
    cache.announced = True  # by the first run of a head
    return cache


def write_images(plan: Runs, stage: int) -> None:
    """Write the frames that the heads of a stage learn from, unless they are finished."""
    runs = [run for run in plan.runs if not (run.folder(stage) / HEAD_FILE).is_file()]
    count = plan.schedule.stages[stage].num_unlabelled
    frames = {
        f
        for run in runs
        for f in (*_labels(plan, run, stage).row_places, *plan.unlabelled(run, count))
    }
    folder = plan.final.path.with_name(IMAGES_DIR)
    for frame, image in zip(sorted(frames), plan.images(sorted(frames))):
        write_png(folder / _file_name(frame), image)


def train_head(
    plan: Runs, run: Run, stage: int, pseudo_labels: Labels, hidden: Sequence[float] | None
) -> None:
    """Train or resume the head of a run in a stage, unless it is finished.

    Args:
        plan, run, stage: which head; it continues from that of the stage before.
        pseudo_labels: of unlabelled frames.
        hidden: the probabilities of that loss, if they differ from the config's.
    """
    assert plan.head_cfg is not None
    folder, settings = run.folder(stage), plan.schedule.stages[stage]
    if not (folder / HEAD_FILE).is_file():
        cfg, labels = training_config(plan.head_cfg), _labels(plan, run, stage)
        if settings.finetune:
            cfg = finetuning_config(cfg, plan.recipe)
            pseudo_labels, hidden = labels.select([]), None
        share = 1 if run.fold is None else plan.schedule.fold_ratio
        options = length_options(
            cfg, share * settings.head_iterations, settings.batch_factor, settings.lr_factor
        )
        dataset = _write_dataset(plan, labels, folder / "head_labels.csv")
        if pseudo_labels:
            others = _write_dataset(plan, pseudo_labels, folder / "head_pseudo_labels.csv")
            dataset = {"type": "datasets/self_training", "labelled": dataset}
            dataset["pseudo_labelled"] = others
        options["data.train"] = dataset
        if hidden is not None and cfg["losses"].get("hidden"):
            options["losses.hidden.probabilities"] = list(hidden)
        if "num_views" in cfg["model"]:
            # Each frame has the same views in all runs and stages, which thus share their features.
            batch_size = settings.batch_factor * cfg["train"]["batch_size"]
            num_views = min(settings.num_views, settings.head_iterations * batch_size)
            options["model.num_views"] = math.ceil(num_views / len(plan.labels)) * len(labels)
        initial = _initial_weights(run, stage)
        cfg = plan.refine(load_config(cfg, options), stage)
        state = _train(cfg, folder / HEAD_DIR, initial, settings.finetune, run.fold is None)
        checkpoint.save(state, folder / HEAD_FILE)
    discard_checkpoint(folder / HEAD_DIR)


def _train(
    cfg: dict[str, Any], folder: Path, initial: Mapping[str, Any], finetune: bool, trial_step: bool
) -> dict[str, Any]:
    """Return the content of `HEAD_FILE`: the head as ``model``, and any ``backbone`` of its own."""

    def train(module: str, weights: Any) -> Any:
        start = weights and {module: weights}
        job = train_network(cfg, folder, initial=start, is_temporary=True, trial_step=trial_step)
        return trained_weights(job, module)

    if not (finetune or "backbone" in initial):
        return {"model": train("encoder.heads.0", initial.get("model"))}
    encoder = build_feature_encoder(cfg)
    load_head(encoder, 0, initial)
    encoder.load_state_dict(train("encoder", encoder.state_dict()))
    return {"model": encoder.heads[0].state_dict(), "backbone": encoder.backbone.state_dict()}


def load_head(encoder: Any, index: int, state: Mapping[str, Any]) -> None:
    """Load the content of a `HEAD_FILE` into an encoder, of whose heads it is this one."""
    for module, key in ((encoder.heads[index], "model"), (encoder.backbone, "backbone")):
        if key in state:
            module.load_state_dict(state[key])


def _initial_weights(run: Run, stage: int) -> Mapping[str, Any]:
    if stage:
        return checkpoint.load(run.folder(stage - 1) / HEAD_FILE)
    file = run.path.with_name(INIT_DIR) / HEAD_FILE
    return checkpoint.load(file) if run.cfg["train"].get("init") and file.is_file() else {}


def _labels(plan: Runs, run: Run, stage: int) -> Labels:
    """Return the labels of a run, or a sample of them if a stage has fewer views than that."""
    count = plan.schedule.stages[stage].num_views or None
    return run.labels.select(evenly_spaced(len(run.labels), count))


def _write_dataset(plan: Runs, labels: Labels, file: Path) -> dict[str, Any]:
    """Return the dataset of these keypoints in the images of :func:`write_images`."""
    assert plan.head_cfg is not None
    images, xy = map(_file_name, labels.row_places), normalize(plan.store, labels)
    root, dataset = plan.final.path.with_name(IMAGES_DIR), plan.head_cfg["data"]["train"]
    return write_image_dataset(dataset, root, file, labels.names, images, xy)


def _file_name(frame: FrameId) -> str:
    return f"{frame[0]}_{frame[1]}.png"
