"""Give the config of the head on pretrained features the labels of each run and stage."""

from __future__ import annotations

import math
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np
import torch

from components.data.formats.annotations import VISIBLE, make_annotations
from components.data.formats.csv_tables import write_csv
from components.visualization.images import write_png
from registry.build import build_model
from registry.config.loader import load_config
from registry.config.sections import parse_section
from registry.data.feature_cache import FeatureCache
from registry.io import checkpoint
from zoo.fewshot.labels import FrameId
from zoo.fewshot.part_training import discard_checkpoint, train_part
from zoo.fewshot.plan import INIT_DIR, Plan, Points, Run

HEAD_FILE, HEAD_DIR = "head.pth", "head"  # in the folder of a stage: the weights, and their run
IMAGES_DIR = "images"  # beside the stages


def build_feature_encoder(cfg: dict[str, Any]) -> Any:
    """Return the untrained encoder of the head's config, with the backbone that its runs have.

    It is built as the runner builds it, so that this also holds for a backbone with random weights.
    """
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(parse_section(cfg, "train").seed)
        return build_model(cfg).encoder


def feature_cache(plan: Plan) -> FeatureCache:
    """Return the cache through which the stages and processes of a ``fit`` share their features."""
    cache = FeatureCache(lambda: len(plan.images))
    cache.announced = True  # by the first run of a head
    return cache


def write_images(plan: Plan) -> None:
    """Write the frames that the heads learn from, unless all heads are finished."""
    if not all((run.second_stage / HEAD_FILE).is_file() for run in plan.runs):
        for frame, image in plan.images.items():
            write_png(plan.final.first_stage.with_name(IMAGES_DIR) / _file_name(frame), image)


def train_first_head(plan: Plan, run: Run) -> None:
    """Train a head on the labels of a run, unless it is finished."""
    init = run.first_stage.with_name(INIT_DIR) / HEAD_FILE
    is_warm = bool(run.cfg["train"].get("init")) and init.is_file()
    _train(plan, run, run.first_stage, init if is_warm else None, {}, {})


def train_second_head(plan: Plan, run: Run, pseudo_labels: Points, hidden: Sequence[float]) -> None:
    """Continue that head with pseudo-labels; ``hidden`` has the probabilities of that loss."""
    assert plan.head_cfg is not None
    ratio = plan.recipe.cfg["feature_self_training_ratio"]
    options: dict[str, Any] = {
        "train.iterations": math.ceil(ratio * plan.head_cfg["train"]["iterations"])
    }
    if plan.head_cfg["losses"].get("hidden"):
        options["losses.hidden.probabilities"] = list(hidden)
    _train(plan, run, run.second_stage, run.first_stage / HEAD_FILE, pseudo_labels, options)


def _train(
    plan: Plan,
    run: Run,
    stage: Path,
    init: Path | None,
    pseudo_labels: Points,
    options: dict[str, Any],
) -> None:
    folder, cfg = stage / HEAD_DIR, plan.head_cfg
    assert cfg is not None
    if not (stage / HEAD_FILE).is_file():
        dataset = _write_dataset(plan, run.labels, stage / "head_labels.csv")
        if pseudo_labels:
            others = _write_dataset(plan, pseudo_labels, stage / "head_pseudo_labels.csv")
            dataset = {"type": "datasets/self_training", "labelled": dataset}
            dataset["pseudo_labelled"] = others
        options = {**options, "data.train": dataset}
        if "num_views" in cfg["model"]:
            # Each frame has the same views in all runs, which thus share their features.
            num_drawn = cfg["train"]["iterations"] * cfg["train"]["batch_size"]
            per_frame = math.ceil(min(cfg["model"]["num_views"], num_drawn) / len(plan.folds))
            options["model.num_views"] = per_frame * len(run.labels)
        initial = None if init is None else checkpoint.load(init)["model"]
        weights = train_part(load_config(cfg, options), folder, "encoder.heads.0", initial)
        checkpoint.save({"model": weights}, stage / HEAD_FILE)
    discard_checkpoint(folder)


def _write_dataset(plan: Plan, points: Points, file: Path) -> dict[str, Any]:
    """Write keypoints in pixels of the images of :func:`write_images`; return their dataset."""
    assert plan.head_cfg is not None
    dataset = plan.head_cfg["data"]["train"]
    xy = (np.stack(list(points.values())) + 1) * dataset["image_size"] / 2 - 0.5
    visible = np.full(xy.shape[:2], VISIBLE)
    write_csv(
        file, make_annotations(plan.store.keypoint_names, map(_file_name, points), xy, visible)
    )
    root = plan.final.first_stage.with_name(IMAGES_DIR)
    return {**dataset, "root": str(root), "annotations": str(file)}


def _file_name(frame: FrameId) -> str:
    return f"{frame[0]}_{frame[1]}.png"
