"""Score a pipeline beside its baselines, including its own start and the untrained network.

This file chooses the metrics and what they score. ``batch_loop.py`` passes over the data, and
``rows.py`` assembles the results. A metric is built once per evaluation, and the baselines of
keypoint metrics run once for all metrics that name the same class.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch

from registry.build import build_initialized, build_model
from registry.config.sections import parse_section
from registry.data.feature_cache import FeatureCache, active_feature_cache, use_feature_cache
from registry.data.loader import LazyDatasets, iter_batches
from registry.data.subject_crops import crop_to_subjects
from registry.data.value_ranges import check_images
from registry.errors import ConfigError
from registry.evaluation.batch_loop import Metrics, make_predictor, score_predictors
from registry.evaluation.keypoint_names import find_model_names, get_names, pair_names
from registry.evaluation.last_frame import with_last_frame
from registry.evaluation.leakage import LeakageDetector
from registry.evaluation.prediction_cache import PredictionCache
from registry.evaluation.rows import Scores, assemble_rows
from registry.field_checks import drop_unscorable
from registry.findings import Finding
from registry.io import checkpoint
from registry.io.atomic import write_json
from registry.io.start_weights import Weights, find_changed
from registry.protocols import BatchPredictor


def build_metrics(cfg: Mapping[str, Any]) -> Metrics:
    """Build the metrics of a config, by protocol name.

    Raises:
        ConfigError: the config has no metrics, or one cannot be built.
    """
    nodes = dict(parse_section(cfg, "evaluate").metrics)
    metrics = build_initialized(nodes, "evaluate.metrics", "metrics")
    if not metrics:
        raise ConfigError(
            "evaluate.metrics is empty. Add at least one protocol. To score what a model has "
            "animated, run `keypoint-zoo evaluate VIDEO --clip CLIP`."
        )
    return metrics  # type: ignore[no-any-return]


def applicable_metrics(
    metrics: Metrics, datasets: LazyDatasets, split: str = "test"
) -> tuple[Metrics, list[str]]:
    """Return the metrics for which there is data, and notes on those that are skipped.

    Without the split, all are skipped; without ``data.fit``, those that fit a regressor or a mean
    on annotated frames, which must not be frames of the split.
    """
    if datasets(split) is None:
        message = "no scores: {reason}"
        return {}, [Finding("no_scores", message, "info", reason=datasets.absence(split))]
    skipped = [name for name, m in metrics.items() if m.fits and datasets("fit") is None]
    notes = [f"no {', '.join(skipped)}: {datasets.absence('fit')}"] if skipped else []
    for name, metric in metrics.items():
        if hasattr(metric, "_skipped_without_labels") and _lacks_labels(datasets(split)):
            skipped.append(name)
            notes.append(f"no {name}: data.{split} has no labels")
    return {name: metric for name, metric in metrics.items() if name not in skipped}, notes


def build_split_metrics(
    cfg: Mapping[str, Any], datasets: LazyDatasets, split: str = "test"
) -> tuple[Metrics, list[str]]:
    """Return a config's `applicable_metrics`, with named keypoints matched to a split's labels."""
    metrics, notes = applicable_metrics(build_metrics(cfg), datasets, split)
    scored = {name: metric for name, metric in metrics.items() if hasattr(metric, "_pair_names")}
    if not scored:
        return metrics, notes
    labelled = get_names(datasets(split))
    for name, metric in scored.items():
        if metric.fits:
            if pair_names(get_names(datasets("fit")), labelled):
                notes.append(
                    f"{name} pairs the keypoints of data.fit and data.{split} by their order, but "
                    "their names differ. Reorder the columns of one label file."
                )
        elif unpaired := metric._pair_names(find_model_names(cfg, datasets), labelled):
            notes.append(
                f"{name} leaves out the keypoints that only the model or only data.{split} has: "
                + ", ".join(unpaired)
            )
    return metrics, notes


def _lacks_labels(dataset: Any) -> bool:
    batches = iter_batches(dataset, range(min(len(dataset), 1)), 1)
    return any("keypoints" not in arrays for arrays in batches)


def evaluate(
    pipeline: Any,
    cfg: Mapping[str, Any],
    selection: str,
    datasets: LazyDatasets | None = None,
    metrics_out: Metrics | None = None,
    landmarks: Path | None = None,
    together: bool = False,
    start: Weights | None = None,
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
        together: all processes joined by ``init_work_sharing`` make this call, and each scores
            its share of the batches.
        start: the weights before the run's first step, for the baseline ``start``; see
            :func:`registry.io.start_weights.read_start`.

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
    crop_to_subjects(datasets, pipeline, cfg)
    metrics, left_out = build_split_metrics(cfg, datasets)
    left_out += drop_unscorable(metrics, pipeline)
    if not metrics:
        raise ConfigError(f"nothing to evaluate: {'; '.join(left_out)}.")
    for split in ("fit", "test"):
        check_images(datasets.built.get(split), split)
    device = next(pipeline.parameters()).device
    baselines = build_baselines(pipeline, cfg, start)
    pipeline_baselines = with_last_frame(baselines.predictors, pipeline, datasets("test"))
    networks = {"trained": pipeline, **baselines.networks}
    predictors = {key: make_predictor(network, metrics) for key, network in networks.items()}
    if landmarks is not None:
        _check_cacheable(metrics)
        for key, network in networks.items():
            predictors[key] = PredictionCache(predictors[key], network, cfg["model"], landmarks)
    baseline_types = dict.fromkeys(m.competitors for m in metrics.values() if m.competitors)
    keypoint_baselines = {cls: cls() for cls in baseline_types}
    leakage = LeakageDetector(cfg, datasets)
    guesses: Metrics = {}
    cache = active_feature_cache() or FeatureCache()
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
            together=together,
        )
    if together and torch.distributed.get_rank():
        return []

    scores = Scores(
        trained=scored.pop("trained"),
        baselines=baselines.with_start(scored),
        guesses=guesses,
        keypoint_baselines={cls: found.predict() for cls, found in keypoint_baselines.items()},
        unscored=baselines.unscored,
        keeps_baseline_extra=bool(pipeline_baselines),
        left_out=left_out,
        leakage=leakage,
        precision=cache.precision if cache.was_lowered else None,
    )
    if metrics_out is not None:
        metrics_out |= scores.trained
    return assemble_rows(scores, cfg, datasets, selection)


@dataclass
class PipelineBaselines:
    """The baselines that derive from the pipeline itself.

    Attributes:
        networks: ``untrained``, with newly initialised weights, and ``start``, if that has others.
        predictors: those that the pipeline names in ``baselines``.
        unscored: why a network cannot be scored, by its name.
        starts_untrained: both networks are the same, so that one score serves both.
    """

    networks: dict[str, Any]
    predictors: dict[str, BatchPredictor]
    unscored: dict[str, str]
    starts_untrained: bool = False

    def with_start(self, scored: dict[str, Metrics]) -> dict[str, Metrics]:
        """Return the metrics of each baseline, including a start that was not scored separately."""
        return {**scored, "start": scored["untrained"]} if self.starts_untrained else scored


def build_baselines(
    pipeline: Any, cfg: Mapping[str, Any], start: Weights | None
) -> PipelineBaselines:
    """Build the untrained pipeline, and the one with the weights ``start`` if there are any."""
    device = next(pipeline.parameters()).device
    seed = None if start is None else parse_section(cfg, "train").seed
    untrained, note = build_untrained(cfg, device, seed)
    baselines = PipelineBaselines({}, dict(pipeline.baselines(untrained)), {})
    if note:
        baselines.unscored["untrained"] = note
        baselines.predictors.pop("untrained", None)
    else:
        baselines.networks["untrained"] = untrained
    if start is None or "start" in baselines.predictors:  # a plugin may have its own of that name
        return baselines
    if not note and not find_changed(start, untrained.state_dict()):
        baselines.starts_untrained = True
        return baselines
    network = build_model(cfg, to_fill=True)
    weights = checkpoint.upgrade_state_dict(network, start)
    try:
        checkpoint.check_state_dict(weights, network.state_dict(), "not scored")
    except ConfigError as error:  # such as layers that `prepare` has added
        baselines.unscored["start"] = str(error)
    else:
        network.load_state_dict(weights)
        baselines.networks["start"] = network.to(device)
    return baselines


def build_untrained(
    cfg: Mapping[str, Any], device: torch.device, seed: int | None = None
) -> tuple[Any, str]:
    """Return a newly initialised pipeline, without ``train.init`` or ``prepare``, and a note.

    A finished run must not need the pretrained weights that it began with. If they are gone, the
    note says so, and the pipeline, which then lacks them, must not be scored. Otherwise the note
    is empty. The default ``seed`` is the one after the run's.
    """
    torch.manual_seed(cfg["train"].get("seed", 0) + 1 if seed is None else seed)
    try:
        return build_model(cfg).to(device), ""
    except ConfigError as error:  # the second attempt repeats any error that is not about weights
        reason = str(error).partition(". ")[0].rstrip(".")
        note = f"its initial weights are not available ({reason})"
        return build_model(cfg, to_fill=True).to(device), note


def _check_cacheable(metrics: Metrics) -> None:
    """Raise a ConfigError if a metric reads more than the landmark cache holds."""
    if names := [name for name, metric in metrics.items() if set(metric.reads) != {"landmarks"}]:
        raise ConfigError(
            f"{', '.join(names)}: this needs more than the positions of landmarks, which are "
            "all that is kept. Name other scores with --protocol, or keep no landmarks."
        )


def write_metrics(rows: list[dict[str, Any]], path: Path) -> None:
    """Write ``metrics.json`` atomically."""
    write_json(path, rows)
