"""Run predictors over the batches of a split, and show their outputs to the metrics.

``registry.protocols.Metric`` says what a metric must and may have. Each predictor (a function from
a batch to outputs) gets a copy of it; the copies share networks that are attributes of the metric.
One more copy scores the metric's own trivial prediction, ``guess``.

Of several processes, each loads and scores its own batches. The first reads those of the
others only for a metric or an observer that cannot be divided, such as a user's own.

Each process takes consecutive batches, so that the joined lists are those of one process. A metric
of this library names the attributes to which ``update`` adds in ``_tallies``, and those of ``fit``
in ``_fit_tallies``; those that ``guess`` reads are also in ``_guess_tallies``. They hold no images.
An observer of this library reduces each batch to a tuple with ``_condense``, to grey images at
most, and the first process adds its fields with ``_absorb``.
"""

import copy
import io
import math
import tempfile
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import islice
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn
from torch import distributed as dist

from registry.config.sections import parse_section
from registry.contract import Batch, map_tensors
from registry.data.loader import LazyDatasets, evenly_spaced, iter_batches, to_batch
from registry.evaluation.last_frame import can_score
from registry.protocols import BatchPredictor, Metric
from registry.runtime.allocator import release_freed_memory
from registry.runtime.progress import progress_bar
from registry.runtime.work_sharing import map_distributed
from registry.typecheck import is_shipped

Metrics = dict[str, Metric]

RELEASE_EVERY = 20  # batches
BATCHES_PER_MESSAGE = 16  # so that the first process never holds all images of another
TALLIES, FIT_TALLIES, GUESS_TALLIES = "_tallies", "_fit_tallies", "_guess_tallies"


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
    together: bool = False,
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
        together: all processes make this call; only the results of the first are complete.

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

    settings = parse_section(cfg, "evaluate")
    share = Share.of_this_process() if together else Share()
    guessers = {name: copy_metric(m) for name, m in metrics.items() if guesses is not None}

    def predict_all(batch: Batch) -> dict[str, Any]:
        with torch.no_grad():
            return {key: predict(batch) for key, predict in predictors.items()}

    def predict_for_fit(batch: Batch) -> dict[str, Any]:
        return _predict_landmarks(predict_all, batch) if metrics_need_fit else {}

    def iter_results(
        dataset: str,
        limit: int | None,
        predict: Callable[[Batch], Any],
        fed: Metrics,
        observed: Observation,
    ) -> Iterator[tuple[Batch, dict[str, Any], list[str]]]:
        """Yield each batch with its outputs, and the metrics to which this process shows it."""
        indices = evenly_spaced(len(datasets(dataset)), limit)
        own = share.select(math.ceil(len(indices) / settings.batch_size))
        start, stop = own.start * settings.batch_size, own.stop * settings.batch_size
        undivided = [name for name, metric in fed.items() if not is_divisible(metric)]
        if not (share.is_first and (undivided or observed.undivided)):
            indices = indices[start:stop]
        batches = _iter_split(dataset, datasets, cfg, indices, device, share.is_first)
        names = [name for name in fed if share.is_first or name not in undivided]
        for batch in islice(batches, len(own)):
            results = predict(batch)
            observed.add_own(batch, start)
            start += settings.batch_size
            yield batch, results, names
        for batch in batches:  # those of the others, in the first process
            observed.add(batch, observed.undivided)
            yield batch, predict(batch) if undivided else {}, undivided

    def fit(observed: Observation) -> None:
        fitted = {name: metric for name, metric in metrics.items() if metric.fits}
        for batch, results, names in iter_results(
            "fit", settings.fit_items, predict_for_fit, fitted, observed
        ):
            for key, outputs in results.items():
                for name in filter(copies[key].__contains__, names):
                    copies[key][name].fit(outputs, replace(batch, source=None))

    def update(observed: Observation) -> None:
        for batch, results, names in iter_results(
            split, settings.max_items, predict_all, metrics, observed
        ):
            views = {name: m.view(batch) for name, m in reference_metrics.items() if name in names}
            for key, outputs in results.items():
                for name in filter(copies[key].__contains__, names):
                    update_metric(copies[key][name], outputs, batch, views[name], predictors[key])
            if guesses is not None:
                score_guesses(guesses, batch, views)

    def score_guesses(guesses: Metrics, batch: Batch, views: Mapping[str, Batch | None]) -> None:
        for name, metric in reference_metrics.items():
            if name in views and (guess := metric.guess(batch)) is not None:
                guesser = guesses.setdefault(name, guessers[name])
                update_metric(guesser, guess, batch, views[name], metric.guess)

    scorers = {(key, name): m for key, each in copies.items() for name, m in each.items()}
    if metrics_need_fit or (baselines_need_fit and datasets("fit") is not None):
        with Observation(observers, "fit", share) as observed:
            share.run_and_join(partial(fit, observed), scorers, FIT_TALLIES)
        share.hand_out(reference_metrics, GUESS_TALLIES)
    with Observation(observers, "test", share) as observed:
        share.run_and_join(partial(update, observed), {**scorers, **guessers}, TALLIES)
    return copies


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
    indices: Sequence[int],
    device: torch.device,
    shows_progress: bool,
) -> Iterator[Batch]:
    """Yield some items of a dataset in batches."""
    dataset, workers = datasets(name), parse_section(cfg, "data").workers
    batch_size = parse_section(cfg, "evaluate").batch_size
    bar = progress_bar(len(indices), f"evaluating on data.{name}") if shows_progress else None
    with nullcontext() if bar is None else bar as progress:
        batches = iter_batches(dataset, indices, batch_size, workers)
        for count, arrays in enumerate(batches, 1):
            # The small results that are kept lie between freed images, whose gaps would add up.
            if count % RELEASE_EVERY == 0:
                release_freed_memory()
            yield to_batch(arrays, device)
            if progress is not None:
                progress.update(len(next(iter(arrays.values()))))


def is_divisible(metric: Any) -> bool:
    """Return whether several processes can feed a metric. A user's subclass may gather more."""
    return is_shipped(type(metric)) and hasattr(metric, TALLIES)


@dataclass(frozen=True, slots=True)
class Share:
    """The part of the work that falls to one of the processes; by default all of it."""

    rank: int = 0
    world_size: int = 1

    @classmethod
    def of_this_process(cls) -> Share:
        """Return the share in the group that this process has joined."""
        return cls(dist.get_rank(), dist.get_world_size())

    @property
    def is_first(self) -> bool:
        """Whether this process computes the scores in the end."""
        return self.rank == 0

    def select(self, num_batches: int) -> range:
        """Return the numbers of its batches. Rounding up gives the first process at least one."""
        start = math.ceil(num_batches * self.rank / self.world_size)
        stop = math.ceil(num_batches * (self.rank + 1) / self.world_size)
        return range(start, stop)

    def run_and_join(
        self, work: Callable[[], None], metrics: Mapping[Any, Any], tallies: str
    ) -> None:
        """Run a pass in every process, and add the others' tallies to the metrics of the first.

        Args:
            work: feeds the metrics.
            metrics: with the same keys in all processes.
            tallies: `TALLIES` or `FIT_TALLIES`.

        Raises:
            RunError: another process has ended. The errors of ``work`` are raised in the first.
        """
        if self.world_size == 1:
            work()
            return

        def work_and_report(rank: int) -> dict[Hashable, dict[str, Any]]:
            work()
            return {key: _read(metric, tallies) for key, metric in metrics.items() if rank}

        for _, report in map_distributed(work_and_report, range(self.world_size)):
            for key, values in report.items():
                for name, later in values.items():
                    setattr(metrics[key], name, _join(getattr(metrics[key], name), later))

    def hand_out(self, metrics: Mapping[Any, Any], tallies: str) -> None:
        """Give the metrics of every process these tallies of the first."""
        report = {key: _read(metric, tallies) for key, metric in metrics.items()}

        def take(received: Mapping[Any, Mapping[str, Any]]) -> None:
            for key, values in received.items() if self.rank else ():
                vars(metrics[key]).update(values)

        if self.world_size > 1 and any(report.values()):
            list(map_distributed(take, [report] * self.world_size))


class Observation:
    """Shows the batches of one pass to the observers of the first process, in order.

    It is a context that all processes enter. The others keep their condensed batches, with the
    arrays in a temporary file, and send them at its end.

    Args:
        observers: as for `score_predictors`.
        split: ``fit`` or ``test``.
        share: of this process.

    Attributes:
        undivided: the observers that must see the batches themselves.
    """

    def __init__(self, observers: Sequence[Any], split: str, share: Share) -> None:
        self._observers, self._split, self._share = observers, split, share
        self._divided = [o for o in observers if is_shipped(type(o)) and hasattr(o, "_condense")]
        self.undivided = [each for each in observers if each not in self._divided]
        self._file = tempfile.TemporaryFile() if share.rank else io.BytesIO()  # noqa: SIM115
        self._kept: list[list[list[Any]]] = []  # by batch, observer and field

    def __enter__(self) -> Observation:
        return self

    def __exit__(self, error_type: object, *_: object) -> None:
        with self._file:
            if error_type is None and self._divided and self._share.world_size > 1:
                self._send()

    def add(self, batch: Batch, observers: Sequence[Any]) -> None:
        """Show a batch to some observers of this process."""
        for observer in observers:
            (observer.fit if self._split == "fit" else observer.update)(batch)

    def add_own(self, batch: Batch, start: int) -> None:
        """Add a batch of this process's share, whose first item has this number in the pass."""
        if self._share.is_first:
            self.add(batch, self._observers)
        else:
            excerpts = [each._condense(self._split, batch, start) for each in self._divided]
            self._kept.append([list(map(self._store, excerpt)) for excerpt in excerpts])

    def _store(self, value: Any) -> Any:
        """Return a value, or `Ellipsis` for an array, which is appended to the file."""
        if not isinstance(value, np.ndarray):
            return value
        np.save(self._file, value)
        return ...

    def _send(self) -> None:
        rank, world_size = self._share.rank, self._share.world_size
        self._file.seek(0)
        kept = (
            [[np.load(self._file) if v is ... else v for v in excerpt] for excerpt in excerpts]
            for excerpts in self._kept
        )

        def read(sender: int) -> list[Any]:
            return list(islice(kept, BATCHES_PER_MESSAGE)) if sender == rank else []

        counts = list(map_distributed(lambda _: len(self._kept), range(world_size)))
        # in each round, all processes are told whose turn it is
        turns = [sender for sender, count in counts for _ in range(0, count, BATCHES_PER_MESSAGE)]
        for _, message in map_distributed(read, (s for s in turns for _ in range(world_size))):
            for excerpts in message:
                for observer, excerpt in zip(self._divided, excerpts):
                    observer._absorb(self._split, *excerpt)


def _read(metric: Any, tallies: str) -> dict[str, Any]:
    """Return the tallies of a metric, on the CPU, since each process has its own GPU."""
    names = getattr(metric, tallies, ()) if is_divisible(metric) else ()
    return {name: map_tensors(getattr(metric, name), Tensor.cpu) for name in names}


def _join(earlier: Any, later: Any) -> Any:
    """Concatenate lists and add numbers, also within tuples and dicts."""
    if isinstance(earlier, tuple):
        return tuple(map(_join, earlier, later))
    if isinstance(earlier, dict):
        for key, value in later.items():
            earlier[key] = _join(earlier[key], value) if key in earlier else value
        return earlier
    if isinstance(earlier, Tensor) and isinstance(later, Tensor):
        later = later.to(earlier.device)
    return earlier + later
