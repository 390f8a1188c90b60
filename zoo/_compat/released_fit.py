"""Resume a ``fit`` that release 0.2.0 began: one network on the pixels, in three folds by time.

Legend: F frames, J keypoints, M trials.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
import torch

from components.data.store.reader import FrameStore
from registry.config.loader import load_config
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets, evenly_spaced
from registry.errors import ConfigError
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo._compat.fit_outputs import adopt_first_stage
from zoo._compat.label_tables import labelled_points
from zoo._compat.released_self_training import FIRST_STAGE_DIR, TrainingJob, train_jobs
from zoo.fewshot.detection.decision import other_labels_error
from zoo.fewshot.evaluation.batch_predict import predict_keypoints
from zoo.fewshot.evaluation.cross_validation import (
    NUM_FOLDS,
    HeldOutPredictions,
    assign_folds,
    mask_unlearnable,
)
from zoo.fewshot.evaluation.linear_probe import LinearProbe
from zoo.fewshot.evaluation.report import FitResult, summarize
from zoo.fewshot.labels.label_table import (
    LABELS_FILE,
    from_normalized,
    locate_frames,
    matches_label_table,
    open_labelled,
    write_labels,
)
from zoo.fewshot.planning.config_options import default_options
from zoo.fewshot.planning.stage_folders import TRIALS_DIR
from zoo.fewshot.recipe import PIXEL_CONFIG
from zoo.fewshot.settings import SETTINGS_FILE
from zoo.models.load import best_device, load
from zoo.training.process_pool import run_in_processes

NUM_AGREEMENT_FRAMES = 100  # on which trials are compared with the final model
# A trial's distance from the final model, over the median of all trials. Measured: 7 for a trial
# that failed to learn, otherwise at most 1.8.
MAX_DISAGREEMENT_RATIO = 3.0


def has_begun(out: Path) -> bool:
    """Return whether a folder holds a ``fit`` of that release, which recorded no settings."""
    return (out / TRIALS_DIR / LABELS_FILE).is_file() and not (out / SETTINGS_FILE).is_file()


def resume(
    data: str | Path,
    out: Path,
    labels: str | Path | None,
    model: str | Path | None,
    options: Mapping[str, Any],
    *,
    has_newer_arguments: bool,
) -> FitResult:
    """Finish the ``fit`` in a folder; the other arguments and the errors are those of ``fit``."""
    if has_newer_arguments:
        raise ConfigError(
            f"'{out}' began with an earlier recipe, without --init, --config, --minutes and "
            "--plan. Repeat that command, or give another --out."
        )
    labels, store = open_labelled(data, labels)
    options, points = default_options(data, labels, options), labelled_points(store)
    table = from_normalized(store, points.items())
    if not matches_label_table(out / TRIALS_DIR / LABELS_FILE, table):
        raise other_labels_error(out)
    dataset = load_config(PIXEL_CONFIG, options)["data"]["train"]
    probe = None if model is None else LinearProbe(model, dataset)
    trials, held_out = _train(store, options, out)
    folds = assign_folds(len(points))
    return summarize(store, {"heatmaps": held_out}, trials, folds, False, probe, out)


def _train(
    store: FrameStore, options: Mapping[str, Any], out: Path
) -> tuple[list[Path], HeldOutPredictions]:
    """Finish all trainings; return the trials that have learned, and their predictions."""
    cfg = load_config(PIXEL_CONFIG, {**options, "data.fit": None, "data.test": None})
    trials_dir = out / TRIALS_DIR
    test_labels = trials_dir / "tested.csv"
    jobs: list[TrainingJob] = []
    for fold in range(NUM_FOLDS):
        name = f"without_{fold + 1}"
        trial_cfg = trial_config(options, fold, test_labels)
        jobs.append((trial_cfg, trials_dir / name, trials_dir / f"first_{name}"))
    adopt_first_stage(out, out / FIRST_STAGE_DIR)
    points = labelled_points(store)
    testable = dict(zip(points, mask_unlearnable(np.stack(list(points.values())))))
    write_labels(test_labels, from_normalized(store, testable.items()))
    run_in_processes(train_jobs, [*jobs, (cfg, out)])
    resized = FrameStore(store.root, cfg["data"]["train"]["image_size"])
    trials = drop_failed_trials(out, [job[1] for job in jobs], resized)
    return trials, predict_held_out(trials)


def trial_config(options: Mapping[str, Any], fold: int, test_labels: Path) -> dict[str, Any]:
    """Return the config that trains without a fold and tests on that fold of ``test_labels``."""
    fold_options = {
        "data.train.exclude_fold": [fold, NUM_FOLDS],
        "data.fit.exclude_fold": [fold, NUM_FOLDS],
        "data.test.fold": [fold, NUM_FOLDS],
        "data.test.annotations": str(test_labels.absolute()),
    }
    return load_config(PIXEL_CONFIG, {**options, **fold_options})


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
