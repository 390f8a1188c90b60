"""Score a pipeline beside its baselines, including the untrained network.

``registry.protocols.Metric`` says what a metric must and may have. It is built once per evaluation.
Each predictor (a function from a batch to outputs) gets a copy of it; the copies share networks
that are attributes of the metric. One more copy scores the metric's own trivial prediction,
``guess``. The baselines of keypoint metrics run once for all metrics that name the same class.
"""

from __future__ import annotations

import copy
import json
import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np
import torch
from numpy.typing import NDArray
from torch import nn

from registry.build import build_initialized, build_model
from registry.config.sections import parse_section
from registry.contract import Batch, Outputs, map_tensors
from registry.data.feature_cache import FeatureCache, active_feature_cache, use_feature_cache
from registry.data.loader import LazyDatasets, evenly_spaced, iter_batches, to_batch
from registry.data.value_ranges import check_images
from registry.errors import ConfigError
from registry.evaluation.leakage import LeakageDetector
from registry.evaluation.prediction_cache import PredictionCache
from registry.evaluation.results_table import RIDGE_KEY
from registry.field_checks import find_missing_field
from registry.io.atomic import atomic_write
from registry.runtime.allocator import release_freed_memory
from registry.runtime.precision import PRECISION_KEY
from registry.runtime.progress import progress_bar
from registry.runtime.work_sharing import Mapper, map_distributed, map_local
from registry.typecheck import is_shipped

if TYPE_CHECKING:
    from registry.protocols import BatchPredictor, Metric

    Metrics = dict[str, Metric]

RELEASE_EVERY = 20  # batches


def build_metrics(cfg: Mapping[str, Any]) -> Metrics:
    """Build the metrics of a config, by protocol name.

    Raises:
        ConfigError: the config has no metrics, or one cannot be built.
    """
    nodes = dict(parse_section(cfg, "evaluate").metrics)
    metrics = build_initialized(nodes, "evaluate.metrics", "metrics")
    if not metrics:
        raise ConfigError("evaluate.metrics is empty. Add at least one protocol.")
    return metrics  # type: ignore[no-any-return]


def score_predictors(
    predictors: Mapping[str, BatchPredictor],
    metrics: Metrics,
    datasets: LazyDatasets,
    split: str,
    cfg: Mapping[str, Any],
    device: torch.device,
    guesses: Metrics | None = None,
    observers: Sequence[Any] = (),
    mapper: Mapper = map_local,
) -> dict[str, Metrics]:
    """Score several predictors in one pass over a split, after one over ``data.fit`` if needed.

    Args:
        predictors: name -> function from a batch to outputs.
        metrics: of the config; not changed.
        datasets: of the config.
        split: name of the dataset to score.
        cfg: resolved config.
        device: of the predictors.
        guesses: filled with copies of the metrics that have scored the metric's own guess.
        observers: baselines and other objects whose ``fit`` and ``update`` get all batches;
            ``data.fit`` is read only if a metric or one of them with ``predict`` needs it.
        mapper: runs the predictors on the batches.

    Returns:
        Predictor -> protocol -> a copy of the metric that has seen the split.
    """
    copies = {key: {name: copy_metric(m) for name, m in metrics.items()} for key in predictors}
    reference_metrics = next(iter(copies.values()))
    metrics_need_fit = any(metric.fits for metric in metrics.values())
    baselines_need_fit = any(hasattr(observer, "predict") for observer in observers)

    def predict_all(batch: Batch) -> dict[str, Any]:
        with torch.no_grad():
            return {key: predict(batch) for key, predict in predictors.items()}

    def predict_for_fit(batch: Batch) -> dict[str, Any]:
        results = _predict_landmarks(predict_all, batch) if metrics_need_fit else {}
        return _drop_unread_maps(results, [metric for metric in metrics.values() if metric.fits])

    def predict_for_test(batch: Batch) -> dict[str, Any]:
        return _drop_unread_maps(predict_all(batch), metrics.values())

    settings = parse_section(cfg, "evaluate")
    if metrics_need_fit or (baselines_need_fit and datasets("fit") is not None):
        batches = _iter_split("fit", datasets, cfg, settings.fit_items, device)
        for batch, results in mapper(predict_for_fit, batches):
            for observer in observers:
                observer.fit(batch)
            for key, outputs in results.items():
                for metric in copies[key].values():
                    if metric.fits:
                        metric.fit(outputs, replace(batch, source=None))
    batches = _iter_split(split, datasets, cfg, settings.max_items, device)
    for batch, results in mapper(predict_for_test, batches):
        for observer in observers:
            observer.update(batch)
        views = {name: metric.view(batch) for name, metric in reference_metrics.items()}
        for key, outputs in results.items():
            for name, metric in copies[key].items():
                update_metric(metric, outputs, batch, views[name], predictors[key])
        if guesses is not None:
            for name, metric in reference_metrics.items():
                if (guess := metric.guess(batch)) is not None:
                    guess_metric = guesses.setdefault(name, copy_metric(metrics[name]))
                    update_metric(guess_metric, guess, batch, views[name], metric.guess)
    return copies


def _drop_unread_maps(results: dict[str, Any], metrics: Iterable[Metric]) -> dict[str, Any]:
    """Keep only the points if no metric reads more, since maps are slow to send between processes.

    A user's metric may read more than it states, so it gets everything.
    """
    if not all(is_shipped(type(m)) and set(m.reads) == {"landmarks"} for m in metrics):
        return results
    reduced = dict(results)
    for key, outputs in results.items():
        if isinstance(outputs, Outputs) and outputs.landmarks is not None:
            points = replace(outputs.landmarks, prob=None, descriptors=None)
            reduced[key] = Outputs(landmarks=points)
    return reduced


@torch.no_grad()
def _predict_landmarks(predict: Callable[[Batch], Any], batch: Batch) -> Any:
    """Predict without the source, so that nothing is rendered, unless the model needs it."""
    if batch.source is not None:
        with suppress(Exception):  # any other error is raised again below
            return predict(replace(batch, source=None))
    return predict(batch)


def update_metric(
    metric: Metric, outputs: Any, batch: Batch, view: Batch | None, predict: Any
) -> None:
    """Update a metric; if it asked for a second view, also with the landmarks of that view."""
    if view is not None:
        warped = Batch(
            source=view.source, driving=view.warped, target=view.warped, extra=view.extra
        )
        warped_landmarks = _predict_landmarks(predict, warped).landmarks
        outputs, batch = replace(outputs, warped_landmarks=warped_landmarks), view
    metric.update(outputs, batch)


def copy_metric(metric: Any) -> Any:
    """Copy a metric, sharing its networks."""
    return copy.deepcopy(
        metric, {id(v): v for v in vars(metric).values() if isinstance(v, nn.Module)}
    )


def _iter_split(
    name: str,
    datasets: LazyDatasets,
    cfg: Mapping[str, Any],
    limit: int | None,
    device: torch.device,
) -> Iterator[Batch]:
    """Yield the batches of a dataset."""
    dataset, workers = datasets(name), parse_section(cfg, "data").workers
    indices = evenly_spaced(len(dataset), limit)
    with progress_bar(len(indices), f"evaluating on data.{name}") as progress:
        batch_size = parse_section(cfg, "evaluate").batch_size
        for number, arrays in enumerate(iter_batches(dataset, indices, batch_size, workers), 1):
            # The small results that are kept lie between freed images, whose gaps would add up.
            if number % RELEASE_EVERY == 0:
                release_freed_memory()
            yield to_batch(arrays, device)
            progress.update(len(next(iter(arrays.values()))))


def applicable_metrics(
    metrics: Metrics, datasets: LazyDatasets, split: str = "test"
) -> tuple[Metrics, list[str]]:
    """Return the metrics for which there is data, and notes on those that are skipped.

    Without the split, all are skipped; without ``data.fit``, those that fit a regressor or a mean
    on annotated frames, which must not be frames of the split.
    """
    if datasets(split) is None:
        return {}, [f"no scores: {datasets.absence(split)}"]
    skipped = [name for name, m in metrics.items() if m.fits and datasets("fit") is None]
    notes = [f"no {', '.join(skipped)}: {datasets.absence('fit')}"] if skipped else []
    for name, metric in metrics.items():
        if hasattr(metric, "_skipped_without_labels") and _lacks_labels(datasets(split)):
            skipped.append(name)
            notes.append(f"no {name}: data.{split} has no labels")
    return {name: metric for name, metric in metrics.items() if name not in skipped}, notes


def _lacks_labels(dataset: Any) -> bool:
    batches = iter_batches(dataset, range(min(len(dataset), 1)), 1)
    return any("keypoints" not in arrays for arrays in batches)


def make_predictor(pipeline: Any, metrics: Metrics) -> BatchPredictor:
    """Return the prediction function of a pipeline; it renders only if a metric needs images.

    The pipeline is set to evaluation mode.
    """
    pipeline.eval()
    fields = {field.partition(".")[0] for metric in metrics.values() for field in metric.reads}
    if fields - {"landmarks"}:
        return pipeline.infer  # type: ignore[no-any-return]
    return lambda batch: pipeline.predict(batch.driving)


def evaluate(
    pipeline: Any,
    cfg: Mapping[str, Any],
    selection: str,
    datasets: LazyDatasets | None = None,
    metrics_out: Metrics | None = None,
    landmarks: Path | None = None,
    together: bool = False,
) -> list[dict[str, Any]]:
    """Evaluate a trained pipeline on the test set beside its baselines.

    These are the guesses of the metrics, the baselines of keypoint metrics, the untrained
    pipeline, and those that the pipeline itself names in ``baselines``, whose extra values are in
    ``baseline_extra``. A baseline that does not apply has None; ``baseline_notes`` says why, and
    holds other remarks.

    Args:
        pipeline: trained; left in evaluation mode.
        cfg: resolved config.
        selection: how its checkpoint was chosen (``last``, ``best on val``).
        datasets: those of the run, if already built.
        metrics_out: filled with the metrics that have seen the trained pipeline.
        landmarks: folder in which the landmarks of every image are cached.
        together: all processes joined by ``init_work_sharing`` make this call and share the
            batches.

    Returns:
        One row per protocol, as written to ``metrics.json``; of several processes, only the first
        has them. ``of`` says what was measured: the metric as configured, type and split of the
        test data, and a ``digest`` that two scores share if they can be compared. ``left_out``
        names the protocols without data, and why; ``warnings`` lists leaks of test data.
        ``precision`` is that of a frozen backbone, unless it is float32.

    Raises:
        ConfigError: there is no data for any protocol, or one with ``landmarks`` needs more.
    """
    datasets = datasets or LazyDatasets(parse_section(cfg, "data"))
    metrics, left_out = applicable_metrics(build_metrics(cfg), datasets)
    for name, metric in list(metrics.items()):
        if field := find_missing_field(metric, pipeline):
            del metrics[name]
            left_out.append(f"no {name}: this model has no {field}")
    if not metrics:
        raise ConfigError(f"nothing to evaluate: {'; '.join(left_out)}.")
    for split in ("fit", "test"):
        check_images(datasets.built.get(split), split)
    device = next(pipeline.parameters()).device
    untrained, untrained_note = build_untrained(cfg, device)
    pipeline_baselines = pipeline.baselines(untrained)
    networks = {"trained": pipeline, "untrained": untrained}
    if untrained_note:
        del networks["untrained"]
        pipeline_baselines.pop("untrained", None)
    predictors = {key: make_predictor(network, metrics) for key, network in networks.items()}
    if landmarks is not None:
        _check_cacheable(metrics)
        for key, network in networks.items():
            predictors[key] = PredictionCache(predictors[key], network, cfg["model"], landmarks)
    baseline_types = dict.fromkeys(m.competitors for m in metrics.values() if m.competitors)
    keypoint_baselines = {cls: cls() for cls in baseline_types}
    leakage = LeakageDetector(cfg, datasets)
    guesses: Metrics = {}
    cache = active_feature_cache() or FeatureCache(partial(count_scored_images, cfg, datasets))
    with use_feature_cache(cache):
        scored = score_predictors(
            {**predictors, **pipeline_baselines},
            metrics,
            datasets,
            "test",
            cfg,
            device,
            guesses=guesses,
            observers=[*keypoint_baselines.values(), leakage],
            mapper=partial(_map_across_processes, device) if together else map_local,
        )
    if together and torch.distributed.get_rank():
        return []

    predictions = {cls: baseline.predict() for cls, baseline in keypoint_baselines.items()}
    leakage_warnings = leakage.warnings(selection)
    trained_metrics = scored.pop("trained")
    if metrics_out is not None:
        metrics_out |= trained_metrics
    rows = []
    for name, metric in trained_metrics.items():
        results = {key: copies[name].compute() for key, copies in scored.items()}
        row = {"protocol": name, "extra": {}, **metric.compute()}
        baselines: dict[str, float | None] = {}
        notes: dict[str, str] = {}
        if name in guesses:
            baselines[metric.baseline] = guesses[name].compute()["value"]
        if metric.competitors:
            baselines, notes = _score_baselines(metric, predictions[metric.competitors], datasets)
        row["baselines"] = baselines | {key: result["value"] for key, result in results.items()}
        if untrained_note:
            row["baselines"]["untrained"], notes["untrained"] = None, untrained_note
        if notes:
            row["baseline_notes"] = notes
        if pipeline_baselines:
            row["baseline_extra"] = {key: r.get("extra", {}) for key, r in results.items()}
        for key, result in results.items():  # compare like with like
            if RIDGE_KEY in result.get("extra", {}):
                row["extra"][f"{key} {RIDGE_KEY}"] = result["extra"][RIDGE_KEY]
        if cache.was_lowered:
            row[PRECISION_KEY] = cache.precision
        if left_out:
            row["left_out"] = left_out
        if warnings := [*leakage_warnings, *row.get("warnings", ()), *_warn_if_too_exact(row)]:
            row["warnings"] = warnings
        row["higher_is_better"] = metric.higher_is_better
        row["of"] = _describe_protocol(name, metric, cfg, leakage)
        rows.append(row | {"crop": parse_section(cfg, "evaluate").crop, "selection": selection})
    return rows


def build_untrained(cfg: Mapping[str, Any], device: torch.device) -> tuple[Any, str]:
    """Return the pipeline as it is before training, and an empty note.

    A finished run must not need the pretrained weights that it began with. If they are gone, the
    note says so, and the pipeline, which then lacks them, must not be scored.
    """
    torch.manual_seed(cfg["train"].get("seed", 0) + 1)
    try:
        return build_model(cfg).to(device), ""
    except ConfigError as error:  # the second attempt repeats any error that is not about weights
        reason = str(error).partition(". ")[0].rstrip(".")
        note = f"its initial weights are not available ({reason})"
        return build_model(cfg, to_fill=True).to(device), note


def count_scored_images(cfg: Mapping[str, Any], datasets: LazyDatasets) -> int:
    """Return the number of items of ``data.fit`` and ``data.test`` that an evaluation reads."""
    settings = parse_section(cfg, "evaluate")
    limits = {"fit": settings.fit_items, "test": settings.max_items}
    return sum(len(evenly_spaced(len(datasets(name) or ()), limits[name])) for name in limits)


def _check_cacheable(metrics: Metrics) -> None:
    """Raise a ConfigError if a metric reads more than the landmark cache holds."""
    if names := [name for name, metric in metrics.items() if set(metric.reads) != {"landmarks"}]:
        raise ConfigError(
            f"{', '.join(names)}: this needs more than the positions of landmarks, which are "
            "all that is kept. Name other scores with --protocol, or keep no landmarks."
        )


def _describe_protocol(
    name: str, metric: Metric, cfg: Mapping[str, Any], leakage: LeakageDetector
) -> dict[str, Any]:
    """Return the ``of`` entry of a row: the metric's config, the test data and their digest."""
    metric_cfg = parse_section(cfg, "evaluate").metrics[name]
    test_cfg = parse_section(cfg, "data").test
    frames_cfg = test_cfg.get("frame_dataset", test_cfg)
    # the outer dataset chooses the source of each frame, which only matters for rendered images
    needs_images = set(metric.reads) != {"landmarks"}
    return {
        "metric": metric_cfg,
        "data": {"type": frames_cfg["type"], "split": frames_cfg.get("split")},
        "digest": leakage.digest([metric_cfg, test_cfg["type"] if needs_images else ""]),
    }


def _map_across_processes(
    device: torch.device, predict: Callable[[Batch], Any], batches: Iterable[Batch]
) -> Iterator[tuple[Batch, Any]]:
    """Distribute batches over processes; tensors go via the CPU, as each has its own GPU."""
    to_device = partial(map_tensors, function=lambda tensor: tensor.to(device))
    to_cpu = partial(map_tensors, function=torch.Tensor.cpu)

    def predict_remotely(batch: Batch) -> Any:
        return to_cpu(predict(to_device(batch)))

    return map(to_device, map_distributed(predict_remotely, map(to_cpu, batches)))


def _warn_if_too_exact(row: Mapping[str, Any]) -> list[str]:
    """Return a warning if an error is implausibly small: below a thousandth of the image."""
    if row["unit"] != "% of image" or row["value"] >= 0.1:
        return []
    return ["the landmarks equal the annotation: is it drawn in the images?"]


def _score_baselines(
    metric: Any, predictions: Mapping[str, tuple[Any, str]], datasets: LazyDatasets
) -> tuple[dict[str, float | None], dict[str, str]]:
    """Return the scores of the keypoint baselines, and notes on them."""
    values: dict[str, float | None] = {}
    notes: dict[str, str] = {}
    for name, (points, note) in predictions.items():
        from_prior = False
        if points is None and name == "predict_mean":  # it needs no images
            points, source = mean_pose(datasets)
            from_prior = source == "data.prior"
            note = f"the mean of {source}" if source else "no dataset of the config has keypoints"
        value = math.nan if points is None else metric.score(points, from_prior)
        if points is not None and math.isnan(value):
            note = "a scored keypoint is not annotated in any frame of data.fit"
        values[name] = None if math.isnan(value) else value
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


def write_metrics(rows: list[dict[str, Any]], path: Path) -> None:
    """Write ``metrics.json`` atomically."""
    with atomic_write(path) as temporary:
        temporary.write_text(json.dumps(rows, indent=2) + "\n", encoding="utf-8")
