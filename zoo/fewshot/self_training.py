"""Two-stage training: on the labels, then also on pseudo-labels from the model and tracking."""

from __future__ import annotations

import filecmp
import json
import math
import warnings
from collections.abc import Mapping, Sequence
from itertools import product
from pathlib import Path
from typing import Any

import numpy as np

from components.data.motion.point_tracking import track_forward_backward
from components.data.store.reader import STORE_FILE, FrameStore, is_prepared
from registry.build import build
from registry.config.loader import load_config
from registry.data.loader import evenly_spaced
from registry.io import checkpoint
from registry.runtime.device import select_device
from registry.runtime.progress import write_line
from registry.training.runner import train, train_and_evaluate
from registry.training.work_dir import lock_work_dir
from zoo.fewshot.batch_predict import predict_keypoints
from zoo.fewshot.labels import (
    Array,
    FrameId,
    format_label_table,
    labelled_points,
    locate_frames,
    write_label_table,
)
from zoo.models.load import load
from zoo.moved_projects import PATH_KEYS, SPLITS

TRIALS_DIR = "trials"  # in a run's folder: every training but the final one
FIRST_STAGE_DIR = Path(TRIALS_DIR, "first_all")
PSEUDO_LABELS_FILE = "learned.csv"  # in the first stage's folder; written when it has finished
MIN_PSEUDO_LABEL_CONFIDENCE = 0.9
NUM_PSEUDO_LABEL_FRAMES = 400
TRACKING_RADIUS_FRAMES = 3  # longer tracks are no more accurate than the model
SECOND_STAGE_ITERATION_RATIO = 0.4
SECOND_STAGE_SIGMA = 0.03  # of the target heatmaps: wide ones find a point, narrow ones refine it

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
        train_first_stage(cfg, first_stage)
        _write_pseudo_labels(cfg["data"]["train"], first_stage, first_stage / PSEUDO_LABELS_FILE)
    train_second_stage(cfg, run_dir, first_stage)


def train_first_stage(cfg: dict[str, Any], first_stage: Path) -> None:
    """Train on the labels, or resume that."""
    _update_checkpoint_paths(first_stage, cfg)
    train(cfg, first_stage, resume="auto")


def train_second_stage(
    cfg: dict[str, Any], run_dir: Path, first_stage: Path, options: Mapping[str, Any] | None = None
) -> None:
    """Fine-tune a first stage on the pseudo-labels in its folder, with further config options."""
    pseudo_labels = first_stage / PSEUDO_LABELS_FILE
    trained_iterations = load_config(first_stage / "config.json")["train"]["iterations"]
    if trained_iterations != cfg["train"]["iterations"]:
        warnings.warn(
            f"'{first_stage}' stays at its {trained_iterations} iterations, since the second stage "
            f"has begun. For a fit of {cfg['train']['iterations']} iterations, give another --out.",
            stacklevel=2,
        )
    options = {
        **(options or {}),
        "data.train.annotations": str(pseudo_labels.absolute()),
        "data.train.exclude_fold": None,
        "losses.annotated.deviation": SECOND_STAGE_SIGMA,
        "train.init": {"encoder": first_stage.name},
        "train.iterations": math.ceil(SECOND_STAGE_ITERATION_RATIO * cfg["train"]["iterations"]),
    }
    second_cfg = load_config(cfg, options)
    _update_checkpoint_paths(run_dir, second_cfg)
    train_and_evaluate(second_cfg, run_dir, resume="auto", init_root=first_stage.parent)


def _update_checkpoint_paths(run_dir: Path, cfg: Mapping[str, Any]) -> None:
    """Write the current data paths into the checkpoint of a moved run, so that it can resume.

    The checkpoint is left as it is, and so refuses to resume, if its dataset still exists and
    differs from the current one. ``fit`` has already compared the labels.
    """
    file = run_dir / "last.pth"
    if not file.is_file():
        return
    with lock_work_dir(run_dir):
        state = checkpoint.load(file)
        saved = json.loads(state["config"])
        old, new = saved["data"].get("train") or {}, cfg["data"]["train"]
        if "root" not in old or all(old.get(key) == new.get(key) for key in PATH_KEYS):
            return
        old_file, new_file = Path(old["root"], STORE_FILE), Path(new["root"], STORE_FILE)
        if is_prepared(old["root"]) and not filecmp.cmp(old_file, new_file, shallow=False):
            return
        for split, key in product(SPLITS, PATH_KEYS):
            if saved["data"].get(split) and cfg["data"].get(split):
                saved["data"][split][key] = cfg["data"][split].get(key)
        checkpoint.save({**state, "config": json.dumps(saved)}, file)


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
    tracks = track_labels(store, points)
    sampled = evenly_spaced(int(store.lengths.sum()), NUM_PSEUDO_LABEL_FRAMES)
    frames = sorted({*locate_frames(store, sampled), *tracks})
    model = load(run_dir, device=str(select_device()))
    predictions, scores = predict_keypoints(model, [store.image(*frame) for frame in frames])
    for frame, predicted, score in zip(frames, predictions, scores):
        confident = score[:, None] >= MIN_PSEUDO_LABEL_CONFIDENCE
        xy = np.where(confident, predicted, tracks.get(frame, np.nan))
        if frame not in points and np.isfinite(xy).any():
            points[frame] = xy
    write_label_table(out, format_label_table(store, store.keypoint_names, points))


def track_labels(store: FrameStore, points: Mapping[FrameId, Array]) -> dict[FrameId, Array]:
    """Track labelled keypoints (J, 2) into the neighbouring frames; NaN where a track is lost."""
    tracks: dict[FrameId, Array] = {}
    for ((clip, t), xy), step in product(points.items(), (1, -1)):
        stop = t + step * (TRACKING_RADIUS_FRAMES + 1)
        indices = [i for i in range(t, stop, step) if 0 <= i < store.lengths[clip]]
        images = (store.image(clip, i) for i in indices)
        for i, tracked in zip(indices[1:], track_forward_backward(images, xy)):
            tracks[clip, i] = tracked
    return tracks
