"""Run predictors over the batches of a split, and show their outputs to the metrics.

``registry.protocols.Metric`` says what a metric must and may have. Each predictor (a function from
a batch to outputs) gets a copy of it; the copies share networks that are attributes of the metric.
One more copy scores the metric's own trivial prediction, ``guess``.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import torch
from torch import nn

from registry.config.sections import parse_section
from registry.contract import Batch, Outputs, map_tensors
from registry.data.loader import LazyDatasets, evenly_spaced, iter_batches, to_batch
from registry.evaluation.last_frame import can_score
from registry.runtime.allocator import release_freed_memory
from registry.runtime.progress import progress_bar
from registry.runtime.work_sharing import Mapper, map_distributed, map_local
from registry.typecheck import is_shipped

if TYPE_CHECKING:
    from registry.protocols import BatchPredictor, Metric

    Metrics = dict[str, Metric]

RELEASE_EVERY = 20  # batches


def make_predictor(pipeline: Any, metrics: Metrics) -> BatchPredictor:
    """Return the prediction function of a pipeline; it renders only if a metric needs images.

    The pipeline is set to evaluation mode.
    """
    pipeline.eval()
    fields = {field.partition(".")[0] for metric in metrics.values() for field in metric.reads}
    if fields - {"landmarks"}:
        return pipeline.infer  # type: ignore[no-any-return]
    return lambda batch: pipeline.predict(batch.driving)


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
    copies = {
        key: {name: copy_metric(m) for name, m in metrics.items() if can_score(m, predictor)}
        for key, predictor in predictors.items()
    }
    for metric in (metric for each in copies.values() for metric in each.values()):
        if is_shipped(type(metric)) and hasattr(metric, "read_masks_from"):
            metric.read_masks_from(datasets(split))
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


def count_scored_images(cfg: Mapping[str, Any], datasets: LazyDatasets) -> int:
    """Return the number of items of ``data.fit`` and ``data.test`` that an evaluation reads."""
    settings = parse_section(cfg, "evaluate")
    limits = {"fit": settings.fit_items, "test": settings.max_items}
    return sum(len(evenly_spaced(len(datasets(name) or ()), limits[name])) for name in limits)


def map_across_processes(
    device: torch.device, predict: Callable[[Batch], Any], batches: Iterable[Batch]
) -> Iterator[tuple[Batch, Any]]:
    """Distribute batches over processes; tensors go via the CPU, as each has its own GPU."""
    to_device = partial(map_tensors, function=lambda tensor: tensor.to(device))
    to_cpu = partial(map_tensors, function=torch.Tensor.cpu)

    def predict_remotely(batch: Batch) -> Any:
        return to_cpu(predict(to_device(batch)))

    return map(to_device, map_distributed(predict_remotely, map(to_cpu, batches)))
