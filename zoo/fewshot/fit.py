"""Learn named keypoints from a few labelled frames, and estimate their error."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

from components.data.store.reader import FrameStore
from registry.config.loader import load_config
from registry.errors import ConfigError
from registry.evaluation.evaluator import write_metrics
from registry.runtime.device import use_device
from zoo._compat.fit_outputs import ReleasedFitFields, adopt_first_stage
from zoo.experiments.process_pool import run_in_processes
from zoo.fewshot import cross_validation as cv
from zoo.fewshot.config_options import BASE_CONFIG, default_options
from zoo.fewshot.labels import (
    LABELS_FILE,
    format_label_table,
    labelled_points,
    matches_label_table,
    open_labelled,
    write_label_table,
)
from zoo.fewshot.linear_probe import LinearProbe
from zoo.fewshot.self_training import FIRST_STAGE_DIR, TRIALS_DIR, TrainingJob, train_jobs
from zoo.models.load import load
from zoo.models.model import Model

NUM_EXTRA_FRAMES = 10  # for the forecast of the error with more labels
METHOD_DESCRIPTIONS = {
    "heatmaps": "a network of heatmaps",
    "ridge": "ridge regression on discovered landmarks",
}


@dataclass(frozen=True, eq=False)
class FitResult(ReleasedFitFields):
    """A model for J named keypoints, and its expected error on other frames of the same dataset.

    An error is the mean distance from where a person would place a keypoint. Except for
    ``keypoint_errors_px``, errors are in percent of the side of the crop.

    Attributes:
        folder: the run of the best method, for ``zoo.load``, ``zoo.predict`` and ``publish``.
        method_errors: expected error of ``heatmaps``, and of ``ridge`` if a model was given.
        keypoint_names: (J,) strings.
        num_labelled_frames: the frames that the model learned from.
        keypoint_errors_px: (J,) expected error of each keypoint, in pixels of the recording.
        expected_error: expected error over all keypoints.
        cross_validation_error: measured with two thirds of the labels; also in metrics.json.
        confidence_interval: 95 % interval of ``expected_error``; wide if there are few labels.
        error_with_more_labels: expected error with ten more labelled frames.
        best_baseline: name and cross-validation error of the best method without a network; None
            if a keypoint is labelled too rarely for any of them to predict it.
    """

    folder: Path
    method_errors: Mapping[str, float]
    keypoint_names: NDArray[np.str_]
    num_labelled_frames: int
    keypoint_errors_px: NDArray[np.float64]
    expected_error: float
    cross_validation_error: float
    confidence_interval: Sequence[float]
    error_with_more_labels: float
    best_baseline: tuple[str, float] | None

    def load(self, device: str = "cpu") -> Model:
        """Return the trained model in evaluation mode; see ``zoo.load``."""
        return load(self.folder, device=device)


def fit(
    data: str | Path,
    out: str | Path = "work_dirs/named",
    *,
    labels: str | Path | None = None,
    model: str | Path | None = None,
    options: Sequence[str] | Mapping[str, Any] = (),
    device: str | None = None,
) -> FitResult:
    """Train a keypoint detector on a few labelled frames, and estimate its error.

    The config ``named_frames`` is trained on all labelled frames, and once without each of three
    folds, which are contiguous in time. Every run has a second stage that adds pseudo-labels: its
    confident predictions in unlabelled frames, and tracks around the labelled ones. Images are
    augmented with any rotation, unless eight or more labelled frames show an upright subject;
    then confident keypoints also guide the search for the others.

    The expected error is the cross-validation error, less the 11 % that 1.5 times as many labels
    usually gain. It leaves out a fold whose run failed to learn, and a keypoint in a fold that
    holds most of its labels.

    Everything is written inside ``out``. Repeat the call to resume after an interruption, also
    after moving ``data`` and ``out``. The runs may use several processes, so a script must call
    this function under ``if __name__ == "__main__":``.

    Args:
        data: a dataset from ``keypoint-zoo prepare``.
        out: folder of the run.
        labels: a keypoint file from ``keypoint-zoo annotate``, DeepLabCut, SLEAP or in COCO
            format. Default: ``points.csv`` in ``data``, or else the labels stored in the dataset.
        model: a model trained without labels, as for ``zoo.load``. A ridge regression on its
            landmarks is tested on the same folds and saved in ``out/ridge``; the result describes
            the better method.
        options: config overrides, as a mapping or as ``KEY=VALUE`` strings.
        device: cpu, cuda, cuda:N or mps. Default: cuda if available, else cpu.

    Returns:
        The model's folder and its expected errors. Continue with ``result.load()`` or
        ``zoo.predict(result.folder, "clip.mp4", crop=True)``.

    Raises:
        ConfigError: there are too few labelled frames, or ``out`` was trained on other labels.
    """
    out = Path(out)
    labels, store = open_labelled(data, labels)
    cfg_options = default_options(data, labels, options)
    cfg = load_config(BASE_CONFIG, {**cfg_options, "data.fit": None, "data.test": None})
    with use_device(device):
        probe = None if model is None else LinearProbe(model, cfg["data"]["train"])
        trials = _train_all(store, cfg, cfg_options, out)
        resized = FrameStore(data, cfg["data"]["train"]["image_size"])
        trials = cv.drop_failed_trials(out, trials, resized)
        return _evaluate_methods(store, trials, probe, out)


def _train_all(
    store: FrameStore, cfg: dict[str, Any], cfg_options: Mapping[str, Any], out: Path
) -> list[Path]:
    """Train or resume the final model and one trial per fold; return the trials' folders."""
    trials_dir = out / TRIALS_DIR
    saved_labels, test_labels = trials_dir / LABELS_FILE, trials_dir / "tested.csv"
    jobs: list[TrainingJob] = []
    for fold in range(cv.NUM_FOLDS):
        name = f"without_{fold + 1}"
        trial_cfg = cv.trial_config(cfg_options, fold, test_labels)
        jobs.append((trial_cfg, trials_dir / name, trials_dir / f"first_{name}"))

    names, points = store.keypoint_names, labelled_points(store)
    table = format_label_table(store, names, points)
    if saved_labels.is_file():
        if not matches_label_table(saved_labels, table):
            raise ConfigError(
                f"'{out}' has learned from other labels than these. Give another --out."
            )
        adopt_first_stage(out, out / FIRST_STAGE_DIR)
    # made before the labels are saved, so that a new run never adopts a folder beside it
    (out / FIRST_STAGE_DIR).mkdir(parents=True, exist_ok=True)
    write_label_table(saved_labels, table)
    testable = dict(zip(points, cv.mask_unlearnable(np.stack(list(points.values())))))
    write_label_table(test_labels, format_label_table(store, names, testable))
    run_in_processes(train_jobs, [*jobs, (cfg, out)])
    return [job[1] for job in jobs]


def _evaluate_methods(
    store: FrameStore, trials: Sequence[Path], probe: LinearProbe | None, out: Path
) -> FitResult:
    """Write each method's cross-validation error to its metrics.json; describe the best one."""
    names, num_frames = store.keypoint_names, len(store.labelled)
    held_out = cv.predict_held_out(trials)
    baselines = cv.mean_baseline_errors([trial / "metrics.json" for trial in trials])
    folders = {"heatmaps": out, "ridge": out / "ridge"}
    rows = {"heatmaps": cv.error_row(held_out, names, baselines)}
    if probe is not None:
        probe.save(folders["ridge"])
        by_name = dict(zip(probe.frame_names, probe.cross_predict(cv.assign_folds(num_frames))))
        # the image centre stands in for a keypoint that no other fold shows
        predicted = np.nan_to_num(np.stack([by_name[name] for name in held_out.frame_names]))
        rows["ridge"] = cv.error_row(
            held_out._replace(predicted=predicted), names, {**baselines, "untrained": None}
        )
    for method, row in rows.items():
        row["definition"] = (
            f"Predicted by {METHOD_DESCRIPTIONS[method]}, from {num_frames} labelled frames. Mean "
            "distance from the labels in three-fold cross-validation."
        )
        write_metrics([row], folders[method] / "metrics.json")

    best_method = min(rows, key=lambda method: rows[method]["value"])
    best, ratio = rows[best_method], cv.FULL_DATA_ERROR_RATIO
    # shrink towards the mean: the keypoints' ranking is more reliable than their differences
    keypoint_errors = ratio * np.sqrt([best["value"] * best["extra"][name] for name in names])
    gain_from_more = (num_frames / (num_frames + NUM_EXTRA_FRAMES)) ** cv.LEARNING_CURVE_EXPONENT
    usable_baselines = [
        (name, error)
        for name, error in baselines.items()
        if error is not None and name != "untrained"
    ]
    return FitResult(
        folder=folders[best_method],
        method_errors={method: ratio * row["value"] for method, row in rows.items()},
        keypoint_names=np.array(names),
        num_labelled_frames=num_frames,
        keypoint_errors_px=keypoint_errors / 100 * held_out.sizes.mean(),
        expected_error=ratio * best["value"],
        cross_validation_error=best["value"],
        confidence_interval=[ratio * bound for bound in best["interval"]],
        error_with_more_labels=ratio * best["value"] * gain_from_more,
        best_baseline=min(usable_baselines, key=lambda item: item[1], default=None),
    )
