"""Learn named keypoints from a few labelled frames, and estimate their error."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Literal

import numpy as np
from numpy.typing import NDArray

from components.data.media.files import is_video
from components.data.store.reader import FrameStore
from registry.build import build
from registry.config.loader import load_config
from registry.config.options import parse_options
from registry.errors import ConfigError
from registry.evaluation.evaluator import write_metrics
from registry.io.atomic import atomic_write
from registry.io.downloads import MissingWeightsError
from registry.runtime.device import use_device
from registry.runtime.progress import write_line
from zoo._compat import released_fit
from zoo._compat.fit_outputs import ReleasedFitFields
from zoo.fewshot import cross_validation as cv
from zoo.fewshot import head_training, warm_start
from zoo.fewshot.assembly import save_model
from zoo.fewshot.config_options import BASE_CONFIG, default_options, mirroring_options
from zoo.fewshot.detection.stage import DETECTOR_FILE, learn_detector, other_labels_error
from zoo.fewshot.labels import (
    LABELS_FILE,
    Array,
    format_label_table,
    labelled_points,
    matches_label_table,
    open_labelled,
    write_label_table,
)
from zoo.fewshot.linear_probe import LinearProbe, load_landmark_model
from zoo.fewshot.model_selection import Candidate, best_candidates, calibrate
from zoo.fewshot.plan import Plan, make_plan
from zoo.fewshot.self_training import TRIALS_DIR
from zoo.fewshot.stages import train_stages
from zoo.models.load import load
from zoo.models.model import Model

SETTINGS_FILE = Path(TRIALS_DIR, "settings.json")  # what a resumed call must keep
NUM_EXTRA_FRAMES = 10  # for the forecast of the error with more labels
VIDEO_TOLERANCE = 1.1  # for videos, the speed of the small model is worth this much more error
METHOD_DESCRIPTIONS = {
    "heatmaps": "a network of heatmaps",
    "small": "a small network of heatmaps, without the backbone",
    "ridge": "ridge regression on discovered landmarks",
}


@dataclass(frozen=True, eq=False)
class FitResult(ReleasedFitFields):
    """A model for J named keypoints, and its expected error.

    An error is the mean distance from where a person would place a keypoint. Except for
    ``keypoint_errors_px``, errors are in percent of the side of the crop.

    Attributes:
        folder: the run of the best method, for ``zoo.load``, ``zoo.predict`` and ``publish``.
        method_errors: expected error of ``heatmaps``; if that has a backbone, of the ``small``
            model without it, in ``folder/small``; and of ``ridge`` if a model was given.
        keypoint_names: (J,) strings.
        num_labelled_frames: the frames that the model learned from.
        keypoint_errors_px: (J,) expected error of each keypoint, in pixels of the recording.
        expected_error: expected error over all keypoints.
        cross_validation_error: measured with fewer labels; also in metrics.json.
        confidence_interval: 95 % interval of ``expected_error``; wide if there are few labels.
        error_with_more_labels: expected error with ten more labelled frames.
        best_baseline: name and cross-validation error of the best method without a network; None
            if a keypoint is labelled too rarely for any of them to predict it.
        held_out: "recordings" if the errors are those of new recordings; "frames" if they are those
            of other frames of the labelled recordings.
        has_detector: whether the model finds its instances in whole frames. The errors are those of
            the keypoints in correct crops.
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
    held_out: Literal["recordings", "frames"] = "frames"
    has_detector: bool = False

    def load(self, device: str = "cpu") -> Model:
        """Return the trained model in evaluation mode; see ``zoo.load``."""
        return load(self.folder, device=device)


def fit(
    data: str | Path,
    out: str | Path = "work_dirs/named",
    *,
    labels: str | Path | None = None,
    model: str | Path | None = None,
    init: str | Path | None = None,
    options: Sequence[str] | Mapping[str, Any] = (),
    device: str | None = None,
) -> FitResult:
    """Train a keypoint detector on a few labelled frames, and estimate its error.

    Two networks learn from the labels: ``named_frames`` on the pixels, and a head on the frozen
    features of DINOv2-small. Both then also learn from what they find together, under a pose prior,
    in unlabelled frames. This is repeated without each of up to three folds, which are whole
    recordings if several have labels, and else stretches of frames. The held-out frames decide how
    the networks are combined, and calibrate the scores. The pixel network alone is the result if it
    is as good, or in videos nearly so. If DINOv2 cannot be loaded, a line says so and only the
    pixel network is trained.

    Unless the subject fills its frames, a detector first learns where the instances are in whole
    frames, for which the recordings must be in place. Label all instances of a frame.

    Images are augmented with any rotation, unless eight or more labelled frames show an upright
    subject, and are mirrored if the names or the poses allow it. A keypoint that is left empty in a
    labelled frame is learned as hidden.

    The expected error is the cross-validation error, less what the held-out labels usually gain
    (11 % for a third). It leaves out a keypoint in a fold that holds most of its labels, and scores
    at most 50 evenly spaced crops of a fold.

    Everything but the feature cache is written inside ``out``. Repeat the call to resume after an
    interruption, also after moving ``data`` and ``out``. The runs may use several processes, so a
    script must call this function under ``if __name__ == "__main__":``.

    Args:
        data: a dataset from ``keypoint-zoo prepare``; its unlabelled recordings are used too.
        out: folder of the run.
        labels: a keypoint file from ``keypoint-zoo annotate``, DeepLabCut, SLEAP or in COCO
            format. Default: ``points.csv`` in ``data``, or else the labels stored in the dataset.
        model: a model trained without labels, as for ``zoo.load``. A ridge regression on its
            landmarks is tested on the same folds and saved in ``out/ridge``; the result describes
            the better method.
        init: a model from ``fit`` to continue from, as for ``zoo.load``. Its outputs are kept for
            keypoints of the same name.
        options: overrides of ``named_frames``, as a mapping or as ``KEY=VALUE`` strings.
        device: cpu, cuda, cuda:N or mps. Default: cuda if available, else cpu.

    Returns:
        The model's folder and its expected errors. Continue with ``result.load()`` or
        ``zoo.predict(result.folder, "clip.mp4")``.

    Raises:
        ConfigError: there are too few labelled frames, ``out`` was trained on other labels, or
            ``init`` has another network.
    """
    out = Path(out)
    labels, store = open_labelled(data, labels)
    given = options if isinstance(options, Mapping) else parse_options(options)
    saved_labels = out / TRIALS_DIR / LABELS_FILE
    if init is not None:
        initial = load(init)
        warm_start.check_compatible(initial, init, load_config(BASE_CONFIG, _base_options(given)))
    if model is not None:
        load_landmark_model(model)  # a wrong one is refused before anything is trained
    detection = None
    if (out / TRIALS_DIR / DETECTOR_FILE).is_file() or not saved_labels.is_file():
        old_detector = None if init is None else getattr(initial, "instance_detector", None)
        with use_device(device):
            detection = learn_detector(
                store, _base_options(given), out / TRIALS_DIR, old_detector, model is not None
            )
    if detection is not None and detection.crops is not None:
        data, labels, store = detection.crops, None, FrameStore(detection.crops)
    cfg_options = default_options(data, labels, given)
    cfg = load_config(BASE_CONFIG, _base_options(cfg_options))
    points = labelled_points(store)
    table = format_label_table(store, store.keypoint_names, points)
    if saved_labels.is_file() and not matches_label_table(saved_labels, table):
        raise other_labels_error(out)
    with use_device(device):
        probe = None if model is None else LinearProbe(model, cfg["data"]["train"])
        if saved_labels.is_file() and not (out / SETTINGS_FILE).is_file():
            trials, held_out = released_fit.resume(store, cfg_options, out)
            folds = cv.assign_folds(len(points))
            return _summarize(store, {"heatmaps": held_out}, trials, folds, False, probe, out)
        backbone = _choose_backbone(out, init)
        write_label_table(saved_labels, table)
        if not any("flip_pairs" in key or key == "data.transforms" for key in given):
            cfg_options |= mirroring_options(cfg_options, np.stack(list(points.values())))
        plan = make_plan(store, cfg_options, out, backbone, detection)
        if init is not None:
            plan = warm_start.start_from(plan, initial, init)
        train_stages(plan)
        predictions = {}
        for method, candidate in _choose_models(plan).items():
            save_model(plan, calibrate(plan, candidate), _method_folder(out, method))
            predictions[method] = candidate.held_out
        trials = [trial.second_stage for trial in plan.trials]
        result = _summarize(store, predictions, trials, plan.folds, plan.by_recording, probe, out)
        return replace(result, has_detector=detection is not None and result.folder == out)


def _base_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """Leave out the options of the loss that ``fit`` adds to its base config."""
    return {key: value for key, value in options.items() if ".hidden" not in key}


def _choose_backbone(out: Path, init: str | Path | None) -> dict[str, Any] | None:
    """Return the config of the pretrained encoder if it can be loaded; a resumed run keeps its."""
    file = out / SETTINGS_FILE
    settings: dict[str, Any] = {"backbone": head_training.BACKBONE, "init": init is not None}
    if file.is_file():
        settings = json.loads(file.read_text(encoding="utf-8"))
        if settings["init"] != (init is not None):
            raise ConfigError(
                f"'{out}' began {'with' if settings['init'] else 'without'} --init. Repeat that "
                "command, or give another --out."
            )
    else:
        try:
            build(settings["backbone"], "fit", "encoders")
        except ConfigError as error:
            if not isinstance(error.__cause__, MissingWeightsError):
                raise
            write_line(f"no pretrained features: {error.__cause__}")
            settings["backbone"] = None
        with atomic_write(file) as temporary:
            temporary.write_text(json.dumps(settings, indent=2) + "\n", encoding="utf-8")
    if settings["backbone"] is None:
        write_line(
            "training from scratch, which is worse on photographs and on other recordings. Once "
            "DINOv2 can be downloaded, fit into another --out."
        )
    backbone: dict[str, Any] | None = settings["backbone"]
    return backbone


def _choose_models(plan: Plan) -> dict[str, Candidate]:
    """Return the result as "heatmaps"; if it has the backbone, also the "small" model."""
    small, large = best_candidates(plan, second_stage=True)
    files = {plan.store.file(clip) for clip, _ in plan.final.labels}
    tolerance = VIDEO_TOLERANCE if any(is_video(Path(file)) for file in files) else 1.0
    if large is None or small.error <= tolerance * large.error:
        return {"heatmaps": small}
    return {"heatmaps": large, "small": small}


def _method_folder(out: Path, method: str) -> Path:
    return out if method == "heatmaps" else out / method


def _summarize(
    store: FrameStore,
    predictions: dict[str, cv.HeldOutPredictions],
    trials: Sequence[Path],
    folds: Array,
    by_recording: bool,
    probe: LinearProbe | None,
    out: Path,
) -> FitResult:
    """Write each method's cross-validation error to its metrics.json; describe the best one."""
    names, held_out = store.keypoint_names, predictions["heatmaps"]
    num_frames = len({(store.file(c), store.frame_name(c, t)) for c, t in labelled_points(store)})
    baselines = cv.mean_baseline_errors([trial / "metrics.json" for trial in trials])
    rows = {method: cv.error_row(each, names, baselines) for method, each in predictions.items()}
    if probe is not None:
        probe.save(_method_folder(out, "ridge"))
        by_name = dict(zip(probe.frame_names, probe.cross_predict(folds)))
        # the image centre stands in for a keypoint that no other fold shows
        predicted = np.nan_to_num(np.stack([by_name[name] for name in held_out.frame_names]))
        rows["ridge"] = cv.error_row(
            held_out._replace(predicted=predicted), names, {**baselines, "untrained": None}
        )
    for method, row in rows.items():
        row["definition"] = (
            f"Predicted by {METHOD_DESCRIPTIONS[method]}, from {num_frames} labelled frames. Mean "
            "distance from the labels in cross-validation over "
            f"{'whole recordings' if by_recording else 'stretches of frames'}."
        )
        write_metrics([row], _method_folder(out, method) / "metrics.json")

    best_method = min((m for m in rows if m != "small"), key=lambda m: rows[m]["value"])
    best, ratio = rows[best_method], (1 - 1 / len(set(folds))) ** cv.LEARNING_CURVE_EXPONENT
    # shrink towards the mean: the keypoints' ranking is more reliable than their differences
    keypoint_errors = ratio * np.sqrt([best["value"] * best["extra"][name] for name in names])
    gain_from_more = (num_frames / (num_frames + NUM_EXTRA_FRAMES)) ** cv.LEARNING_CURVE_EXPONENT
    usable_baselines = [
        (name, error)
        for name, error in baselines.items()
        if error is not None and name != "untrained"
    ]
    return FitResult(
        folder=_method_folder(out, best_method),
        method_errors={method: ratio * row["value"] for method, row in rows.items()},
        keypoint_names=np.array(names),
        num_labelled_frames=num_frames,
        keypoint_errors_px=keypoint_errors / 100 * held_out.sizes.mean(),
        expected_error=ratio * best["value"],
        cross_validation_error=best["value"],
        confidence_interval=[ratio * bound for bound in best["interval"]],
        error_with_more_labels=ratio * best["value"] * gain_from_more,
        best_baseline=min(usable_baselines, key=lambda item: item[1], default=None),
        held_out="recordings" if by_recording else "frames",
    )
