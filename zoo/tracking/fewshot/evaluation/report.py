"""The result of a ``fit``: its expected errors, and the frame that is best labelled next."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

import numpy as np
from numpy.typing import NDArray

from components.data.store.reader import FrameStore
from registry.evaluation.evaluator import write_metrics
from registry.io.atomic import write_text
from registry.type_aliases import Array
from zoo.models.load import load
from zoo.models.model import Model
from zoo.tracking.fewshot.evaluation import cross_validation as cv
from zoo.tracking.fewshot.planning.schedule import StageScores
from zoo.tracking.training.assembly import RUN_LOGS
from zoo.tracking.training.labels.label_table import FrameId, normalize, single_poses
from zoo.tracking.training.labels.suspect_labels import SuspectLabel, find_suspects, write_suspects

ALTERNATIVES = ("small", "large")  # models beside the result
METHOD_DESCRIPTIONS = {
    "heatmaps": "a network of heatmaps",
    "small": "a small network of heatmaps, without the backbone",
    "large": "a network of heatmaps, with the backbone",
}
NEXT_FRAME_FILE = "next_frame.txt"  # in the folder of a `fit`
MIN_RELATIVE_SCORE = 0.5  # of the median frame; below it, a frame without a mask may be empty


@dataclass(frozen=True, eq=False)
class FitResult:
    """A model for J named keypoints, and its expected error.

    An error is the mean distance from where a person would place a keypoint. Except for
    ``keypoint_errors_px``, errors are in percent of the side of the crop. With fewer than four
    labels nothing is tested: ``num_held_out`` is 0, and all errors are NaN.

    Attributes:
        folder: the run, for ``zoo.load``, ``zoo.predict`` and ``publish``.
        method_errors: the expected error by method. ``heatmaps`` is the model itself. If it has a
            backbone, ``small`` is the model without one, in ``folder/small``. Otherwise ``large``
            is a more accurate model, if there is one, in ``folder/large``.
        keypoint_names: (J,) strings.
        num_labelled_frames: the frames that the model learned from.
        keypoint_errors_px: (J,) expected error of each keypoint, in pixels of the recording; NaN
            for one that no crop holds, which is not learned.
        expected_error: expected error over all keypoints.
        cross_validation_error: measured on the held-out frames, in folds with fewer labels and
            steps than the model has; also in metrics.json.
        confidence_interval: 95 % interval of ``expected_error``; wide if there are few labels.
        best_baseline: name and cross-validation error of the best method without a network; None
            if a keypoint is labelled too rarely for any of them to predict it.
        held_out: "recordings" if the errors are those of new recordings; "frames" if they are those
            of other frames of the labelled recordings.
        has_detector: whether the model finds its instances in whole frames. Unless it is a student,
            the errors are then those in the crops of a detector that has not seen these frames.
        tests_from_scratch: whether the tests began without the model of ``init``, because that
            model was trained on nearly all the labels. The errors are then upper bounds.
        suspect_labels: the labels that the held-out predictions contradict, the worst first; also
            in suspect_labels.csv. Each has ``recording``, ``frame``, ``keypoint``,
            ``exchanged_with``, and in pixels ``x``, ``y``, ``predicted_x`` and ``predicted_y``.
        num_held_out, num_missed: the number of animals that the errors were measured on, and how
            many of them the detector missed. A missed animal is scored in a crop around its labels.
        crops_per_second: of each method, on this device and without the detector.
        learning_curve: an entry for each stage, with ``minutes``, and with ``error``,
            ``small_error`` and ``training_error`` as measured; also in learning_curve.png.
        error_with_twice_the_labels: a forecast from the gap between held-out and training error.
        limited_by: "minutes" if longer training should help more than further labels, else
            "labels".
        next_frame: the name of the frame that is best labelled next, if nothing is tested or
            there are ``exchanged_keypoints``.
        exchanged_keypoints: pairs of names whose points seem to change limbs where these cross.
    """

    folder: Path
    method_errors: Mapping[str, float]
    keypoint_names: NDArray[np.str_]
    num_labelled_frames: int
    keypoint_errors_px: NDArray[np.float64]
    expected_error: float = np.nan
    cross_validation_error: float = np.nan
    confidence_interval: Sequence[float] = (np.nan, np.nan)
    best_baseline: tuple[str, float] | None = None
    held_out: Literal["recordings", "frames"] = "frames"
    has_detector: bool = False
    suspect_labels: Sequence[SuspectLabel] = ()
    num_held_out: int = 0
    num_missed: int = 0
    crops_per_second: Mapping[str, float] = field(default_factory=dict)
    learning_curve: Sequence[StageScores] = ()
    error_with_twice_the_labels: float | None = None
    limited_by: Literal["labels", "minutes"] = "labels"
    tests_from_scratch: bool = False
    next_frame: str | None = None
    exchanged_keypoints: Sequence[tuple[str, str]] = ()

    def __fspath__(self) -> str:
        return str(self.folder)

    def load(self, device: str = "cpu") -> Model:
        """Return the trained model in evaluation mode; see ``zoo.load``."""
        return load(self.folder, device=device)


def method_folder(out: Path, method: str) -> Path:
    """Return the folder of a method's model within the folder of a ``fit``."""
    return out if method == "heatmaps" else out / method


def remove_other_models(out: Path, methods: Collection[str]) -> None:
    """Delete a small or large model that is not among the methods, since it would be stale."""
    for method in ALTERNATIVES:
        if method not in methods and (folder := method_folder(out, method)).is_dir():
            for name in ("config.json", "last.pth", "metrics.json", "usual.json", *RUN_LOGS):
                (folder / name).unlink(missing_ok=True)
            if not any(folder.iterdir()):  # a package in it is the user's
                folder.rmdir()


def summarize(
    store: FrameStore,
    predictions: dict[str, cv.HeldOutPredictions],
    fold_runs: Sequence[Path],
    folds: Array,
    by_recording: bool,
    out: Path,
    split: bool = False,
    confidence: Array | None = None,
) -> FitResult:
    """Write each method's cross-validation error to its metrics.json, and return the result.

    The labels that the held-out predictions contradict are written to ``out`` too. With
    ``split``, the tested run is the model itself. ``confidence`` (F, J) is that of ``heatmaps``.
    """
    names, held_out = store.keypoint_names, predictions["heatmaps"]
    labels = single_poses(store)
    num_frames = len({(store.file(c), store.frame_name(c, t)) for c, t in labels.row_places})
    frame_of = dict(zip(labels.files, labels.row_places))
    frames = [frame_of[name] for name in held_out.frame_names]
    suspects = find_suspects(store, frames, held_out.labels, held_out.predicted, confidence)
    write_suspects(out, suspects)
    baselines = cv.mean_baseline_errors([run / "metrics.json" for run in fold_runs])
    rows = {method: cv.error_row(each, names, baselines) for method, each in predictions.items()}
    validation = "a validation split of" if split else "cross-validation over"
    for method, row in rows.items():
        row["definition"] = (
            f"Predicted by {METHOD_DESCRIPTIONS[method]}, from {num_frames} labelled frames. Mean "
            f"distance from the labels in {validation} "
            f"{'whole recordings' if by_recording else 'stretches of frames'}."
        )
        write_metrics([row], method_folder(out, method) / "metrics.json")

    best = rows["heatmaps"]
    held_out_share = np.mean(folds != cv.NO_FOLD) / len(fold_runs)  # of a fold run, on average
    ratio = 1.0 if split else float(1 - held_out_share) ** cv.LEARNING_CURVE_EXPONENT
    # shrink towards the mean: the keypoints' ranking is more reliable than their differences
    keypoint_errors = ratio * np.sqrt([best["value"] * best["extra"][name] for name in names])
    is_in_a_crop = (np.abs(normalize(store, labels)) <= 1).all(axis=-1).any(axis=0)
    keypoint_errors[~is_in_a_crop] = np.nan
    usable_baselines = [
        (name, error)
        for name, error in baselines.items()
        if error is not None and name != "untrained"
    ]
    return FitResult(
        folder=out,
        method_errors={method: ratio * row["value"] for method, row in rows.items()},
        keypoint_names=np.array(names),
        num_labelled_frames=num_frames,
        keypoint_errors_px=keypoint_errors / 100 * held_out.sizes.mean(),
        expected_error=ratio * best["value"],
        cross_validation_error=best["value"],
        confidence_interval=[ratio * bound for bound in best["interval"]],
        best_baseline=min(usable_baselines, key=lambda item: item[1], default=None),
        held_out="recordings" if by_recording else "frames",
        suspect_labels=tuple(suspects),
        num_held_out=len(frames),
    )


def least_confident(scores: Array, has_mask: Array | bool = False) -> int:
    """Return the row of scores (F, J) with the lowest mean, of those that show the subject."""
    means = scores.mean(axis=1)
    is_shown = has_mask | (means >= MIN_RELATIVE_SCORE * np.median(means))
    return int(np.where(is_shown, means, np.inf).argmin())


def write_next_frame(out: Path, name: str | None) -> None:
    """Save the name of a frame, as a table of labels has it; None removes an earlier one."""
    if name is None:
        return (out / NEXT_FRAME_FILE).unlink(missing_ok=True)
    write_text(out / NEXT_FRAME_FILE, name, errors="surrogateescape")


def read_next_frame(out: Path, store: FrameStore) -> FrameId | None:
    """Return the frame that a ``fit`` has named; None if there is none, or the set lacks it."""
    if not (file := out / NEXT_FRAME_FILE).is_file():
        return None
    name = file.read_text(encoding="utf-8", errors="surrogateescape").strip()
    for clip, clip_name in enumerate(store.names()):
        rest = name.removeprefix(f"{clip_name}/")
        if rest != name and rest in (names := store.frame_names(clip)):
            return clip, names.index(rest)
    return None
