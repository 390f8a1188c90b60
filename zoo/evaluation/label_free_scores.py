"""Label-free scores, to choose between runs on data without annotations."""

from collections.abc import Mapping
from typing import Any

import numpy as np
import torch

from components.data.motion.cuts import are_photographs, sample_cuts
from registry.build import build
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets, evenly_spaced, sample_fixed
from registry.evaluation.batch_loop import make_predictor, score_predictors
from registry.evaluation.evaluator import build_baselines
from registry.evaluation.results_table import store_notes
from registry.findings import Finding
from registry.io.start_weights import Weights

METRICS = {
    name: {"type": f"metrics/{name}"}
    for name in ("equivariance", "health", "moving_region", "jitter")
}
MAX_FRAMES = 300
# Jitter needs consecutive frames, and the background estimate frames from the whole clip.
GROUP_SIZE = 3


def score_without_labels(
    pipeline: Any,
    cfg: Mapping[str, Any],
    datasets: LazyDatasets | None = None,
    start: Weights | None = None,
) -> list[dict[str, Any]]:
    """Score a trained pipeline without annotations, beside its start and the untrained one.

    The frames are those of ``data.test``, else of ``data.val``, else of ``data.train`` (labelled or
    not, without augmentation): the first split whose pairs are two different frames, or else the
    last one. Lower is better.

    Args:
        pipeline: trained; left in evaluation mode.
        cfg: resolved config.
        datasets: those of the run, if already built.
        start: the weights before the run's first step, if they are known.

    Returns:
        Rows like those of a metrics.json, one for each of `METRICS` that the pipeline and the data
        support. Empty if the pipeline finds no landmarks, or there are no images.
    """
    datasets = datasets or LazyDatasets(parse_section(cfg, "data"))
    metrics = {
        name: metric
        for name, metric in build(METRICS, "evaluate.metrics", "metrics").items()
        if set(metric.reads) <= set(pipeline.infers)
    }
    split = _choose_split(datasets)
    if split is None or "landmarks" not in pipeline.infers:
        return []
    eval_datasets = LazyDatasets(parse_section(cfg, "data"))
    dataset = datasets(split)
    dataset_cfg = getattr(datasets.data, split)
    # labelled frames are rarely consecutive
    if split == "train" and dataset_cfg.get("labelled_only"):
        every_frame = {k: v for k, v in dataset_cfg.items() if k not in ("fold", "exclude_fold")}
        dataset = build({**every_frame, "labelled_only": False}, "data.train", "datasets")
    eval_datasets.replace("test", _FrameGroups(dataset))
    eval_cfg = {**cfg, "evaluate": {**cfg.get("evaluate", {}), "max_items": None}}
    device = next(pipeline.parameters()).device
    with torch.random.fork_rng(devices=[]):
        baselines = build_baselines(pipeline, cfg, start)
    models = {"trained": pipeline, **baselines.networks}
    baseline_metrics: dict[str, Any] = {}
    results = score_predictors(
        {name: make_predictor(model, metrics) for name, model in models.items()},
        metrics,
        eval_datasets,
        "test",
        eval_cfg,
        device,
        baseline_metrics,
    )
    trained = results.pop("trained")
    results = baselines.with_start(results)
    rows = []
    for name, metric in trained.items():
        try:
            row = {"protocol": name, **metric.compute()}
            row["baselines"] = {
                metric.baseline: baseline_metrics[name].compute()["value"],
                **{key: scored[name].compute()["value"] for key, scored in results.items()},
                **dict.fromkeys(baselines.unscored),
            }
            row |= {"baseline_notes": baselines.unscored} if baselines.unscored else {}
        except ValueError:  # no clips, or no pairs
            continue
        if name == "jitter" and _shows_photographs(dataset):
            message = (
                "consecutive images look unrelated, so disregard jitter: on photographs, it "
                "rewards landmarks that ignore the image"
            )
            row["warnings"] = [Finding("jitter_on_photographs", message, "note")]
        row |= store_notes(row.get("warnings", ()))
        data = {"type": dataset_cfg["type"], "split": f"data.{split}"}
        row |= {"higher_is_better": False, "of": {"metric": METRICS[name], "data": data}}
        rows.append(row | {"crop": parse_section(cfg, "evaluate").crop, "selection": "last"})
    return rows


def _choose_split(datasets: LazyDatasets) -> str | None:
    """Return the name of the split to use: if possible, one whose pairs are different frames."""
    fallback = None
    for name in ("test", "val", "train"):
        if (dataset := datasets(name)) is None:
            continue
        for index in evenly_spaced(len(dataset), 4):
            item = dataset.sample(index, np.random.default_rng((7, index)))
            if "source" not in item:
                break
            fallback = name
            if (item["source"] != item["target"]).any():
                return name
    return fallback


def _shows_photographs(dataset: Any) -> bool:
    """Return whether consecutive items are unrelated images, rather than frames of a video."""

    def read(index: int) -> Any:
        return np.asarray(sample_fixed(dataset, index)["target"]).clip(0, 255).astype(np.uint8)

    return are_photographs(*sample_cuts(read, range(len(dataset))))


class _FrameGroups:
    """A subset of a dataset: evenly spaced groups of consecutive frames."""

    def __init__(self, dataset: Any) -> None:
        groups = evenly_spaced(max(len(dataset) // GROUP_SIZE, 1), MAX_FRAMES // GROUP_SIZE)
        indices = [GROUP_SIZE * group + i for group in groups for i in range(GROUP_SIZE)]
        self.frame_dataset = dataset
        self.indices = [i for i in indices if i < len(dataset)]

    def __len__(self) -> int:
        return len(self.indices)

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return an item."""
        return dict(self.frame_dataset.sample(self.indices[index], rng))
