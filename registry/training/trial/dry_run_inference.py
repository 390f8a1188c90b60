"""The inference part of the trial step: scoring, out-of-distribution statistics and drawing."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from traceback import walk_tb
from typing import Any

import torch

from registry.build import build
from registry.composition.part_names import describe_component, find_failing_component
from registry.composition.pipeline_checks import (
    check_landmark_metrics,
    describe_model,
    has_own_preparation,
)
from registry.config.sections import Train, parse_section
from registry.config.swaps import get_probe_size
from registry.data.loader import LazyDatasets
from registry.data.out_of_distribution import measure_dataset
from registry.errors import ConfigError, as_run_error, format_error
from registry.evaluation.batch_loop import Metrics, make_predictor, score_predictors
from registry.image_size import as_pair

NUM_ITEMS = 2


@torch.no_grad()
def try_inference(
    pipeline: Any, cfg: Mapping[str, Any], datasets: LazyDatasets, metrics: Metrics, draws: bool
) -> list[str]:
    """Try scoring, image statistics and drawing on a few items; see ``dry_run`` for the arguments.

    Returns:
        Warnings about the landmarks, and about the model as it will be published.

    Raises:
        ConfigError: one of these stages fails. The message names it, and the metric or method.
    """
    pipeline.eval()
    check_landmark_metrics(pipeline, metrics)
    try:
        _try_stages(pipeline, cfg, datasets, metrics, draws)
    except ConfigError:
        if not has_own_preparation(pipeline, datasets("train")):
            raise
    if not (size := get_probe_size(cfg)) or not hasattr(pipeline, "predict"):
        return []
    images = torch.rand(1, 3, *as_pair(size)).to(next(pipeline.parameters()).device)
    return describe_model(pipeline, cfg, images)


def _try_stages(
    pipeline: Any, cfg: Mapping[str, Any], datasets: LazyDatasets, metrics: Metrics, draws: bool
) -> None:
    settings: Train = parse_section(cfg, "train")
    for split in ("test", "val") if settings.evaluate_every else ("test",):
        if metrics and datasets(split) is not None:
            with _stage(f"scoring on data.{split}", pipeline, cfg):
                _try_scoring(pipeline, cfg, datasets, metrics, split)
    if settings.measure_images and datasets("train") is not None:
        with _stage("train.measure_images", pipeline, cfg):
            measure_dataset(pipeline, datasets("train"), [0], 1)
    if settings.panels_every:
        with _stage("drawing a panel (train.panels_every)", pipeline, cfg):
            panels = build({"type": "hooks/panels", "every": 1, "rows": NUM_ITEMS}, "train")
            panels.try_drawing(pipeline, datasets)
    if draws:
        with _stage("drawing the results", pipeline, cfg):
            build({"type": "hooks/summary"}, "train").try_drawing(pipeline, datasets)


def _try_scoring(
    pipeline: Any, cfg: Mapping[str, Any], datasets: LazyDatasets, metrics: Metrics, split: str
) -> None:
    count = NUM_ITEMS if pipeline.frames == 1 else 1  # a clip has many images
    limits = {"max_items": count, "fit_items": count}
    short = {**cfg, "evaluate": {**cfg["evaluate"], **limits}, "data": {"workers": 0}}
    predictors = {"trained": make_predictor(pipeline, metrics)}
    if split == "test":
        predictors |= pipeline.baselines(pipeline)
        predictors.pop("untrained", None)
    device = next(pipeline.parameters()).device

    def score(chosen: Metrics) -> None:
        guesses: Metrics | None = {} if split == "test" else None
        scored = score_predictors(predictors, chosen, datasets, split, short, device, guesses)
        for metric in scored["trained"].values():
            with suppress(ValueError):  # the items may be too few, or not annotated
                metric.compute()

    try:
        score(metrics)
    except Exception as first_error:
        if _find_method(first_error, pipeline) or isinstance(first_error, OSError):
            raise
        for name, metric in metrics.items():  # find the one that fails
            try:
                score({name: metric})
            except Exception as error:
                label = describe_component(cfg, f"evaluate.metrics.{name}")
                place = "" if split == "test" else f" on data.{split}"
                raise ConfigError(f"{label}{place}: {format_error(error)}") from error
        raise


@contextmanager
def _stage(name: str, pipeline: Any, cfg: Mapping[str, Any]) -> Iterator[None]:
    """Report a failure with the name of its stage, since the model's training step works."""
    try:
        yield
    except ConfigError, OSError:
        raise
    except Exception as error:
        if as_run_error(error):
            raise
        place = f"with {describe_component(cfg, 'model')}"
        if method := _find_method(error, pipeline):
            parts = dict(pipeline.named_modules(prefix="pipeline"))
            place = f"in the model's {method}(), at {find_failing_component(error, parts, cfg)}"
        raise ConfigError(f"{name} would fail {place}: {format_error(error)}") from error


def _find_method(error: BaseException, pipeline: Any) -> str:
    """Return the outermost method of the pipeline in a traceback; empty if there is none."""
    frames = (frame for frame, _ in walk_tb(error.__traceback__))
    return next((f.f_code.co_name for f in frames if f.f_locals.get("self") is pipeline), "")
