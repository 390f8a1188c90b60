"""Assemble the rows of ``metrics.json`` from metrics that have seen the test set."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray

from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets, evenly_spaced
from registry.evaluation.batch_loop import Metrics
from registry.evaluation.keypoint_names import get_names, reorder
from registry.evaluation.leakage import LeakageDetector
from registry.evaluation.results_table import RIDGE_KEY, store_notes
from registry.findings import Finding
from registry.protocols import Metric
from registry.runtime.precision import PRECISION_KEY
from registry.signatures import call_optional


@dataclass
class Scores:
    """What one pass over the test set has gathered.

    Attributes:
        trained: the metrics that have seen the trained pipeline, by protocol.
        baselines: the same for each baseline that predicts as a pipeline does, by its name.
        guesses: the metrics that have seen their own guess.
        keypoint_baselines: a metric's ``competitors`` -> baseline -> its points and a note.
        unscored: why a baseline was not scored, by its name.
        keeps_baseline_extra: the rows also get the extra values of ``baselines``.
        left_out: notes on the protocols that were skipped.
        leakage: has seen the test set.
        precision: of a frozen backbone, or None for float32.
    """

    trained: Metrics
    baselines: Mapping[str, Metrics]
    guesses: Metrics
    keypoint_baselines: Mapping[Any, Mapping[str, tuple[Any, str]]]
    unscored: Mapping[str, str]
    keeps_baseline_extra: bool
    left_out: list[str]
    leakage: LeakageDetector
    precision: str | None


def assemble_rows(
    scores: Scores, cfg: Mapping[str, Any], datasets: LazyDatasets, selection: str
) -> list[dict[str, Any]]:
    """Return one row per protocol, as ``registry.evaluation.evaluator.evaluate`` describes it."""
    leakage_warnings = scores.leakage.warnings(selection)
    rows = []
    for name, metric in scores.trained.items():
        row = _score_beside_baselines(name, scores, datasets)
        if scores.precision is not None:
            row[PRECISION_KEY] = scores.precision
        if scores.left_out:
            row["left_out"] = scores.left_out
        row |= store_notes([*leakage_warnings, *row.get("warnings", ()), *_warn_if_too_exact(row)])
        row["higher_is_better"] = metric.higher_is_better
        row["of"] = _describe_protocol(name, metric, cfg, scores.leakage)
        row["crop"] = parse_section(cfg, "evaluate").crop
        row["selection"] = selection
        rows.append(row)
    return rows


def _score_beside_baselines(name: str, scores: Scores, datasets: LazyDatasets) -> dict[str, Any]:
    """Return the part of a row that holds the values of the pipeline and of its baselines."""
    metric = scores.trained[name]
    results = {
        key: copies[name].compute() for key, copies in scores.baselines.items() if name in copies
    }
    row: dict[str, Any] = {"protocol": name, "extra": {}, **metric.compute()}
    baselines: dict[str, float | None] = {}
    notes: dict[str, str] = {}
    if name in scores.guesses:
        baselines[metric.baseline] = scores.guesses[name].compute()["value"]
    if metric.competitors:
        predictions = scores.keypoint_baselines[metric.competitors]
        baselines, notes = _score_baselines(metric, predictions, datasets)
    row["baselines"] = baselines | {key: result["value"] for key, result in results.items()}
    row["baselines"] |= dict.fromkeys(scores.unscored)
    notes |= scores.unscored
    if notes:
        row["baseline_notes"] = notes
    if scores.keeps_baseline_extra:
        row["baseline_extra"] = {key: result.get("extra", {}) for key, result in results.items()}
    for key, result in results.items():  # compare like with like
        call_optional(metric, "keep_network", key, scores.baselines[key][name])
        if RIDGE_KEY in result.get("extra", {}):
            row["extra"][f"{key} {RIDGE_KEY}"] = result["extra"][RIDGE_KEY]
    return row


def _score_baselines(
    metric: Any, predictions: Mapping[str, tuple[Any, str]], datasets: LazyDatasets
) -> tuple[dict[str, float | None], dict[str, str]]:
    """Return the scores of the keypoint baselines, and notes on them."""
    values: dict[str, float | None] = {}
    notes: dict[str, str] = {}
    for name, (points, note) in predictions.items():
        source = "data.fit"
        if points is None and name == "predict_mean":  # it needs no images
            points, source = mean_pose(datasets)
            note = f"the mean of {source}" if source else "no dataset of the config has keypoints"
        from_prior = source == "data.prior"
        if points is not None and not from_prior and not metric.fits:
            names = get_names(datasets(source.removeprefix("data.")))
            points = reorder(points, names, get_names(datasets("test")))
        value = math.nan if points is None else metric.score(points, from_prior)
        if points is not None and math.isnan(value):
            note = "a scored keypoint is not annotated in any frame of data.fit"
        values[name] = None if math.isnan(value) else value
        if values[name] is not None:
            call_optional(metric, "keep_baseline", name, points, from_prior)
        if note:
            notes[name] = note
    return values, notes


def mean_pose(datasets: LazyDatasets, limit: int = 4000) -> tuple[NDArray[Any] | None, str]:
    """Return the mean annotated pose (J, 2) of the training set, else of the prior, and its source.

    It is None if neither is annotated.
    """
    for name in ("train", "prior"):
        dataset = datasets(name)
        if dataset is not None:
            poses = [dataset.keypoints(i) for i in evenly_spaced(len(dataset), limit)]
            poses = [pose for pose in poses if pose is not None]
            if poses:
                return np.asarray(np.mean(poses, axis=0, dtype=np.float64)), f"data.{name}"
    return None, ""


def _describe_protocol(
    name: str, metric: Metric, cfg: Mapping[str, Any], leakage: LeakageDetector
) -> dict[str, Any]:
    """Return the ``of`` entry of a row: the metric's config, the test data and their digest."""
    metric_cfg = parse_section(cfg, "evaluate").metrics[name]
    test_cfg = parse_section(cfg, "data").test
    frames_cfg = test_cfg.get("frame_dataset", test_cfg)
    # the outer dataset chooses the source of each frame, which only matters for rendered images
    needs_images = set(metric.reads) != {"landmarks"}
    settings = [metric_cfg, test_cfg["type"] if needs_images else ""]
    settings += getattr(metric, "_unpaired_labels", ())
    return {
        "metric": metric_cfg,
        "data": {"type": frames_cfg["type"], "split": frames_cfg.get("split")},
        "digest": leakage.digest(settings),
    }


def _warn_if_too_exact(row: Mapping[str, Any]) -> list[str]:
    """Return a warning if an error is implausibly small: below a thousandth of the image."""
    if row["unit"] != "% of image" or row["value"] >= 0.1:
        return []
    message = "the landmarks equal the annotation: is it drawn in the images?"
    return [Finding("too_exact", message, "note")]


def name_scores(rows: Sequence[Mapping[str, Any]]) -> dict[str, float]:
    """Return the test scores as ``test_PROTOCOL``, like the ``val_PROTOCOL`` of validation."""
    return {f"test_{row['protocol']}": row["value"] for row in rows if row["value"] is not None}
