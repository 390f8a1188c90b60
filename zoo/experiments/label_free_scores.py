"""Scores that need no annotation, to choose between runs on one's own data."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np
import torch

from registry.build import build, build_model
from registry.config.loader import parse_section
from registry.data.loader import LazyDatasets, evenly_spaced
from registry.evaluation.evaluator import make_predictor, score_predictors

METRICS = {
    name: {"type": f"metrics/{name}"}
    for name in ("equivariance", "health", "moving_region", "jitter")
}
FRAMES = 300
TOGETHER = 3  # consecutive frames, for jitter; backgrounds need frames from the whole clip


def score_without_labels(
    pipeline: Any, cfg: Mapping[str, Any], datasets: LazyDatasets | None = None
) -> list[dict[str, Any]]:
    """Score a trained pipeline without annotations, beside the untrained one.

    The frames are those of ``data.test``, else of ``data.val``, else of ``data.train`` (labelled or
    not, without augmentation): the first of them whose pairs are different frames, or the last if
    none has such. Lower is better.

    Args:
        pipeline: trained; left in evaluation mode.
        cfg: resolved config.
        datasets: those of the run, if already built.

    Returns:
        Rows as of :func:`registry.evaluation.evaluator.evaluate`, one for each of `METRICS` that the pipeline
        and the data allow; none if it finds no landmarks, or there are no images.
    """
    datasets = datasets or LazyDatasets(parse_section(cfg, "data"))
    metrics = {
        name: metric
        for name, metric in build(METRICS, "evaluate.metrics", "metrics").items()
        if set(metric.reads) <= set(pipeline.infers)
    }
    split = _split(datasets)
    if split is None or "landmarks" not in pipeline.infers:
        return []
    chosen = LazyDatasets(parse_section(cfg, "data"))
    dataset, node = datasets(split), getattr(datasets.data, split)
    if split == "train" and node.get("labelled_only"):  # these are seldom next to each other
        dataset = build({**node, "labelled_only": False}, "data.train", "datasets")
    chosen.replace("test", _Triples(dataset))
    every = {**cfg, "evaluate": {**cfg.get("evaluate", {}), "max_items": None}}
    device = next(pipeline.parameters()).device
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(parse_section(cfg, "train").seed + 1)
        untrained = build_model(cfg).to(device)
    players = {"trained": pipeline, "untrained": untrained}
    guesses: dict[str, Any] = {}
    found = score_predictors(
        {name: make_predictor(player, metrics) for name, player in players.items()},
        metrics, chosen, "test", every, device, guesses,
    )  # fmt: skip
    rows = []
    for name, metric in found["trained"].items():
        try:
            row = {"protocol": name, **metric.compute()}
            row["baselines"] = {
                metric.baseline: guesses[name].compute()["value"],
                "untrained": found["untrained"][name].compute()["value"],
            }
        except ValueError:  # no clips, or no pairs
            continue
        data = {"type": node["type"], "split": f"data.{split}"}
        row |= {"higher_is_better": False, "of": {"metric": METRICS[name], "data": data}}
        rows.append(row | {"crop": parse_section(cfg, "evaluate").crop, "selection": "last"})
    return rows


def _split(datasets: LazyDatasets) -> str | None:
    """Return the data set to use: if possible, one whose pairs are different frames."""
    found = None
    for name in ("test", "val", "train"):
        if (dataset := datasets(name)) is None:
            continue
        for index in evenly_spaced(len(dataset), 4):
            item = dataset.sample(index, np.random.default_rng((7, index)))
            if "source" not in item:
                break
            found = name
            if (item["source"] != item["target"]).any():
                return name
    return found


class _Triples:
    """Frames of a data set in groups of consecutive ones, evenly spread."""

    def __init__(self, dataset: Any) -> None:
        groups = evenly_spaced(max(len(dataset) // TOGETHER, 1), FRAMES // TOGETHER)
        numbers = [TOGETHER * group + i for group in groups for i in range(TOGETHER)]
        self.dataset, self.numbers = dataset, [i for i in numbers if i < len(dataset)]

    def __len__(self) -> int:
        return len(self.numbers)

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return an item."""
        return dict(self.dataset.sample(self.numbers[index], rng))
