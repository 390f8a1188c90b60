"""Estimate the keypoint error by three-fold cross-validation over the labelled frames.

A trial is a model trained without one fold. Legend: F frames, J keypoints, M trials.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import torch

from components.data.store.reader import FrameStore
from components.ops.stats.aggregate import aggregate_frames
from registry.config.loader import load_config
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets, evenly_spaced
from registry.runtime.progress import write_line
from zoo.fewshot.batch_predict import predict_keypoints
from zoo.fewshot.config_options import BASE_CONFIG
from zoo.fewshot.labels import Array, locate_frames
from zoo.models.load import best_device, load

NUM_FOLDS = 3  # with the final model, four runs: they share two or four cores evenly
NUM_AGREEMENT_FRAMES = 100  # on which trials are compared with the final model
# A trial's distance from the final model, over the median of all trials. Measured: 7 for a trial
# that failed to learn, otherwise at most 1.8.
MAX_DISAGREEMENT_RATIO = 3.0
LEARNING_CURVE_EXPONENT = 0.3  # error ~ labelled frames ** -exponent; measured from 5 to 20 frames
# the final model's error over that of a trial, which has fewer labels
FULL_DATA_ERROR_RATIO = (1 - 1 / NUM_FOLDS) ** LEARNING_CURVE_EXPONENT


class HeldOutPredictions(NamedTuple):
    """Predictions for frames whose labels the model has not seen.

    Attributes:
        predicted, labels: (F, J, 2) in [-1, 1]; labels are NaN where there is none.
        sizes: (F, 2) width and height of each frame in pixels of the recording.
        frame_names: (F,).
    """

    predicted: Array
    labels: Array
    sizes: Array
    frame_names: Array


def assign_folds(num_frames: int) -> Array:
    """Return the fold (F,) of each labelled frame, as ``datasets/frames`` assigns them."""
    return np.arange(num_frames) * NUM_FOLDS // num_frames


def trial_config(options: Mapping[str, Any], fold: int, test_labels: Path) -> dict[str, Any]:
    """Return the config that trains without a fold and tests on that fold of ``test_labels``."""
    fold_options = {
        "data.train.exclude_fold": [fold, NUM_FOLDS],
        "data.fit.exclude_fold": [fold, NUM_FOLDS],
        "data.test.fold": [fold, NUM_FOLDS],
        "data.test.annotations": str(test_labels.absolute()),
    }
    return load_config(BASE_CONFIG, {**options, **fold_options})


def mask_unlearnable(points: Array) -> Array:
    """Return labels (F, J, 2) with NaN for keypoints that their trial could hardly have learned.

    That is the case if the held-out fold has more than half of a keypoint's labels; the final
    model learns from all of them. A frame without other keypoints keeps its labels.
    """
    labelled = ~np.isnan(points[..., 0])
    folds = assign_folds(len(points))
    counts = np.stack([labelled[folds == fold].sum(axis=0) for fold in range(NUM_FOLDS)])
    unlearnable = 2 * counts[folds] > labelled.sum(axis=0)
    has_others = (labelled & ~unlearnable).any(axis=1, keepdims=True)
    return np.where((unlearnable & has_others)[..., None], np.nan, points)


def drop_failed_trials(final_run: Path, trials: Sequence[Path], store: FrameStore) -> list[Path]:
    """Return the trials whose predictions agree with the final model's; name the others."""
    sampled = evenly_spaced(int(store.lengths.sum()), NUM_AGREEMENT_FRAMES)
    images = [store.image(*frame) for frame in locate_frames(store, sampled)]
    points = np.stack([predict_keypoints(load(run), images)[0] for run in (final_run, *trials)])
    successful = []
    for trial, failed in zip(trials, find_failed_trials(points)):
        if failed:
            write_line(f"{trial} failed to learn its points; the expected error leaves it out")
        else:
            successful.append(trial)
    return successful


def find_failed_trials(points: Array) -> Array:
    """Return which trials (M,) failed, from predictions (1 + M, F, J, 2), final model first."""
    distances = np.linalg.norm(points[1:] - points[0], axis=-1).mean(axis=(1, 2))
    failed: Array = distances > MAX_DISAGREEMENT_RATIO * np.median(distances)
    return failed


def predict_held_out(trials: Sequence[Path]) -> HeldOutPredictions:
    """Return the predictions of all trials for their test folds, concatenated."""
    per_trial = [_predict_test_fold(trial) for trial in trials]
    return HeldOutPredictions(*(np.concatenate(field) for field in zip(*per_trial)))


def _predict_test_fold(trial: Path) -> HeldOutPredictions:
    model = load(trial, device=best_device())
    dataset = LazyDatasets(parse_section(load_config(trial / "config.json"), "data"))("test")
    rng = np.random.default_rng(0)
    samples = [dataset.sample(i, rng) for i in range(len(dataset))]
    images = torch.from_numpy(np.stack([sample["target"] for sample in samples]))
    images = images.to(next(model.parameters()).device).permute(0, 3, 1, 2) / 255
    with torch.no_grad():
        landmarks = model.predict(images).landmarks
    assert landmarks is not None  # a detector always has them
    labels = [np.where(s["visible"][:, None] > 0, s["keypoints"], np.nan) for s in samples]
    return HeldOutPredictions(
        predicted=landmarks.xy.cpu().double().numpy(),
        labels=np.stack(labels),
        sizes=np.stack([sample["size"] for sample in samples]),
        frame_names=np.array([sample["name"] for sample in samples]),
    )


def mean_baseline_errors(metrics_files: Sequence[Path]) -> dict[str, float | None]:
    """Return each baseline's error, averaged over the test frames of several trials.

    A trial is left out for a baseline that cannot predict a keypoint there, because no training
    frame shows it; the result is None if that leaves no trial.
    """
    rows = [json.loads(file.read_text(encoding="utf-8"))[0] for file in metrics_files]
    errors: dict[str, float | None] = {}
    for name in rows[0]["baselines"]:
        scored = [row for row in rows if row["baselines"][name] is not None]
        total = sum(row["baselines"][name] * row["n"] for row in scored)
        errors[name] = total / sum(row["n"] for row in scored) if scored else None
    return errors


def error_row(
    held_out: HeldOutPredictions, names: Sequence[str], baselines: Mapping[str, float | None]
) -> dict[str, Any]:
    """Return the row of metrics.json; its ``extra`` has the error of each keypoint, by name."""
    offsets = held_out.predicted - held_out.labels
    errors = 50 * np.linalg.norm(offsets, axis=-1)  # in % of the side, which is 2 long
    row = {
        "protocol": "left_out",
        "metric": "keypoint_error",
        "unit": "% of image",
        **aggregate_frames(np.nanmean(errors, axis=1), held_out.frame_names.tolist(), ()),
        "baselines": baselines,
        "higher_is_better": False,
        "of": {
            "metric": {"type": "metrics/keypoint_error"},
            "data": {"type": "datasets/frames", "split": "left_out"},
        },
        "command": "keypoint-zoo fit",
        "crop": "none",
        "selection": "last",
    }
    # a keypoint that no trial was tested on gets the mean error
    fallback = np.where(np.isfinite(errors).any(axis=0), np.nan, row["value"])
    per_keypoint = np.nanmean(np.vstack((errors, fallback)), axis=0)
    row["extra"] |= dict(zip(names, per_keypoint.tolist()))
    return row
