"""Estimate the keypoint error by cross-validation over the labelled frames.

A fold run is a model trained without one fold. Legend: F frames, J keypoints.
"""

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from components.ops.stats.aggregate import aggregate_frames
from registry.type_aliases import Array

NUM_FOLDS = 3  # with the final model, four runs: they share two or four cores evenly
NO_FOLD = -1  # of a frame that every run learns from
MAX_HELD_OUT_SHARE = 0.7  # of the labelled frames
# A validation split has a seventh of the labels up to a limit, in stretches of neighbouring frames.
SPLIT_DIVISOR, MAX_SPLIT_SIZE, NUM_STRETCHES, MIN_RECORDINGS_FOR_SPLIT = 7, 50, 7, 10
LEARNING_CURVE_EXPONENT = 0.3  # error ~ labelled frames ** -exponent; measured from 5 to 20 frames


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

    def errors(self) -> Array:
        """Return the distances (F, J) in % of the side; NaN where there is no label."""
        errors: Array = 50 * np.linalg.norm(self.predicted - self.labels, axis=-1)
        return errors


def assign_folds(num_frames: int) -> Array:
    """Return the fold (F,) of each labelled frame, as ``datasets/frames`` assigns them."""
    return np.arange(num_frames) * NUM_FOLDS // num_frames


def choose_folds(recordings: Sequence[str], candidates: Array) -> tuple[Array, bool]:
    """Return folds (F,), and whether a fold run learns no label of the recordings of its fold.

    Args:
        recordings: the name of each labelled frame's.
        candidates: (F,) bool, the frames that may be held out; the others get `NO_FOLD`.
    """
    names, folds = np.array(list(recordings)), np.full(len(recordings), NO_FOLD)
    whole = folds_by_recording(names[candidates].tolist())
    folds[candidates] = assign_folds(int(candidates.sum())) if whole is None else whole
    return folds, whole is not None and not np.isin(names[candidates], names[~candidates]).any()


def folds_by_recording(recordings: Sequence[str]) -> Array | None:
    """Return folds (F,) of similar size that split no recording; one name per labelled frame.

    Returns:
        None if one recording has so many of the labels that a fold run could not learn without it.
    """
    counts = Counter(recordings).most_common()
    sizes, fold_of = [0] * NUM_FOLDS, {}
    for recording, count in counts:
        fold_of[recording] = sizes.index(min(sizes))
        sizes[fold_of[recording]] += count
    if max(sizes) > MAX_HELD_OUT_SHARE * len(recordings):
        return None
    return np.array([fold_of[recording] for recording in recordings])


def choose_split(recordings: Sequence[str], candidates: Array) -> tuple[Array, bool]:
    """Return folds (F,) in which the validation split is 0, and whether it has whole recordings.

    Whole recordings are taken only from many, since the model never learns from this split.

    Args:
        recordings: the name of each labelled frame's.
        candidates: (F,) bool, the frames that may be held out.
    """
    indices = np.flatnonzero(candidates)
    size = max(min(len(recordings) // SPLIT_DIVISOR, MAX_SPLIT_SIZE, len(indices) // 2), 1)
    folds, counts = np.ones(len(recordings), int), Counter(recordings)
    if len(counts) >= MIN_RECORDINGS_FOR_SPLIT and candidates.all():
        names, chosen = list(counts), set[str]()
        for index in np.random.default_rng(0).permutation(len(names)):
            if sum(counts[name] for name in (*chosen, names[index])) <= 1.25 * size:
                chosen.add(names[index])
        if sum(counts[name] for name in chosen) >= 0.75 * size:
            return np.array([int(name not in chosen) for name in recordings]), True
    for part, length in zip(
        np.array_split(indices, NUM_STRETCHES), map(len, np.array_split(range(size), NUM_STRETCHES))
    ):
        start = (len(part) - length) // 2
        folds[part[start : start + length]] = 0
    return folds, False


def mask_unlearnable(points: Array, folds: Array) -> Array:
    """Return labels (F, J, 2) with NaN for keypoints that their fold run could hardly have learned.

    That is the case if the held-out fold has more than half of a keypoint's labels; the final
    model learns from all of them. A frame without other keypoints keeps its labels.
    """
    labelled = ~np.isnan(points[..., 0])
    counts = np.stack([labelled[folds == fold].sum(axis=0) for fold in range(NUM_FOLDS)])
    unlearnable = 2 * counts[folds] > labelled.sum(axis=0)
    has_others = (labelled & ~unlearnable).any(axis=1, keepdims=True)
    return np.where((unlearnable & has_others)[..., None], np.nan, points)


def mean_baseline_errors(metrics_files: Sequence[Path]) -> dict[str, float | None]:
    """Return each baseline's error, averaged over the test frames of several fold runs.

    A fold run is left out for a baseline that cannot predict a keypoint there, because no training
    frame shows it; the result is None if that leaves no fold run.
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
    errors = held_out.errors()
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
    # a keypoint that no fold run was tested on gets the mean error
    fallback = np.where(np.isfinite(errors).any(axis=0), np.nan, row["value"])
    per_keypoint = np.nanmean(np.vstack((errors, fallback)), axis=0)
    row["extra"] |= dict(zip(names, per_keypoint.tolist()))
    return row
