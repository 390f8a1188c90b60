"""The self-training of release 0.2.0: one network, which makes its own pseudo-labels."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from components.data.store.reader import FrameStore
from registry.build import build
from registry.config.loader import load_config
from registry.data.loader import evenly_spaced
from registry.runtime.device import select_device
from registry.runtime.progress import write_line
from registry.training.runner import train_and_evaluate
from zoo._compat.label_tables import labelled_points
from zoo.distillation.students import train_student
from zoo.fewshot.evaluation.batch_predict import predict_keypoints
from zoo.fewshot.labels.label_table import from_normalized, locate_frames, normalize, write_labels
from zoo.fewshot.planning.stage_folders import (
    PSEUDO_LABELS_FILE,
    TRIALS_DIR,
)
from zoo.fewshot.training.network_training import warn_if_fixed
from zoo.fewshot.training.pseudo_labels import track_labels
from zoo.models.load import load

FIRST_STAGE_DIR = Path(TRIALS_DIR, "first_all")
MIN_PSEUDO_LABEL_CONFIDENCE = 0.9
NUM_PSEUDO_LABEL_FRAMES = 400
SECOND_STAGE_ITERATION_RATIO = 0.4
SECOND_STAGE_SIGMA = 0.03

# A resolved config, its run's folder, and optionally a folder beside that for the first stage.
TrainingJob = tuple[dict[str, Any], Path] | tuple[dict[str, Any], Path, Path]


def train_jobs(todo: Sequence[TrainingJob]) -> None:
    """Run or resume `self_train` for each job in turn."""
    for number, job in enumerate(todo, 1):
        write_line(f"training {number} of {len(todo)}: {job[1]}")
        self_train(*job)


def self_train(cfg: dict[str, Any], run_dir: Path, first_stage: Path | None = None) -> None:
    """Train on the labels, then fine-tune on labels and pseudo-labels; resume if interrupted.

    Args:
        cfg: resolved config of the first stage.
        run_dir: folder of the second stage, which is the result.
        first_stage: a folder beside ``run_dir``; None to keep the first stage inside ``run_dir``.
    """
    first_stage = first_stage or run_dir / FIRST_STAGE_DIR
    if not (first_stage / PSEUDO_LABELS_FILE).is_file():
        train_student(load_config(cfg, {"train.measure_images": False}), first_stage)
        _write_pseudo_labels(cfg["data"]["train"], first_stage, first_stage / PSEUDO_LABELS_FILE)
    options = {"losses.annotated.deviation": SECOND_STAGE_SIGMA}
    _train_second_stage(cfg, run_dir, first_stage, SECOND_STAGE_ITERATION_RATIO, options)


def _train_second_stage(
    cfg: dict[str, Any],
    run_dir: Path,
    first_stage: Path,
    iteration_ratio: float,
    options: Mapping[str, Any],
) -> None:
    """Fine-tune a first stage on the pseudo-labels in its folder, or resume that.

    Args:
        cfg: resolved config of the first stage.
        run_dir, first_stage: the folders of the second and of the first stage.
        iteration_ratio: of the second stage's iterations to the first one's.
        options: further overrides of the config.
    """
    pseudo_labels = first_stage / PSEUDO_LABELS_FILE
    warn_if_fixed(first_stage, cfg["train"]["iterations"])
    options = {
        **options,
        "data.train.annotations": str(pseudo_labels.absolute()),
        "data.train.exclude_fold": None,
        "train.init": {"encoder": first_stage.name},
        "train.iterations": math.ceil(iteration_ratio * cfg["train"]["iterations"]),
    }
    second_cfg = load_config(cfg, options)
    train_student(second_cfg, run_dir, train_and_evaluate, init_root=first_stage.parent)


def _write_pseudo_labels(dataset_cfg: Mapping[str, Any], run_dir: Path, out: Path) -> None:
    """Write the training labels, their tracks, and the model's confident predictions elsewhere."""
    dataset: Any = build(dict(dataset_cfg), "data.train", "datasets")
    rng = np.random.default_rng(0)
    train_frames = {dataset.sample(i, rng)["name"] for i in range(len(dataset))}
    store = FrameStore(
        dataset_cfg["root"], dataset_cfg["image_size"], annotations=dataset_cfg["annotations"]
    )
    points = {
        (clip, t): xy.astype(np.float64)
        for (clip, t), xy in labelled_points(store).items()
        if f"{store.name(clip)}/{store.frame_name(clip, t)}" in train_frames
    }
    tracked = track_labels(store, from_normalized(store, points.items()))
    tracks = dict(zip(tracked.row_places, normalize(store, tracked)))
    sampled = evenly_spaced(int(store.lengths.sum()), NUM_PSEUDO_LABEL_FRAMES)
    frames = sorted({*locate_frames(store, sampled), *tracks})
    model = load(run_dir, device=str(select_device()))
    predictions, scores = predict_keypoints(model, [store.image(*frame) for frame in frames])
    for frame, predicted, score in zip(frames, predictions, scores):
        confident = score[:, None] >= MIN_PSEUDO_LABEL_CONFIDENCE
        xy = np.where(confident, predicted, tracks.get(frame, np.nan))
        if frame not in points and np.isfinite(xy).any():
            points[frame] = xy
    write_labels(out, from_normalized(store, points.items()))
