"""Differences between the runs of a comparison, frame by frame.

Some clips are hard for every model. That widens the interval of each score, but cancels in the
difference on the same frames, whose interval is therefore narrower.
"""

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from components.metrics._base import KeypointScore
from components.ops.stats.aggregate import clip_name, summarize
from registry.evaluation.results_table import RIDGE_KEY
from zoo.formatting import format_number, to_json
from zoo.reports.html_pages import Table

FRAME_SCORES_FILE = "frame_scores.json"
START = "start"  # the baseline with a run's weights before its first step
OWN_START = "its start"  # as a reference
MIN_CLIPS = 5  # fewer are cut into so many stretches
EXPLANATION = (
    "Each difference is measured on the same test frames. Its interval covers the choice of the "
    "test data, but not the luck of a training; --seeds shows that."
)


def collect_frame_scores(
    metrics: Mapping[str, Any], rows: Sequence[Mapping[str, Any]]
) -> dict[str, Any]:
    """Return the score of each test frame by the name of its column, for all scores of keypoints.

    Args:
        metrics: by protocol, after they have seen the test set.
        rows: their rows of metrics.json.
    """
    collected = {}
    for row in rows:
        metric = metrics.get(row["protocol"])
        if isinstance(metric, KeypointScore):
            # `matched` of a regression is its fit with ridge.
            suffix = f" {RIDGE_KEY}" if RIDGE_KEY in row["extra"] else ""
            collected[row["protocol"] + suffix] = {
                "digest": row["of"]["digest"],
                "higher_is_better": row["higher_is_better"],
                "frames": metric.names,
                "scores": to_json(metric.frame_scores(metric.matched()[0]).tolist()),
                "baselines": to_json({k: v.tolist() for k, v in metric.baseline_scores.items()}),
            }
    return collected


def find_differences(
    results: Sequence[Mapping[str, Any]],
    references: Mapping[str, str],
    out: Path,
    switches: Collection[str] = (),
) -> list[dict[str, Any]]:
    """Return each group's scores minus those of its reference, on the frames that both have scored.

    Further rows follow these. They pair each group that is no switch with the strongest baseline,
    and each group that has a teacher with `OWN_START`, the weights that the teacher has taught it.

    Args:
        results: the runs, in the order of their seeds.
        references: group -> the group that it is paired with.
        out: the folder of the comparison.
        switches: the groups that differ from their reference in one option.

    Returns:
        Rows with ``group``, ``reference``, ``score``, ``higher_is_better``, ``difference``, its
        95 % bootstrap ``interval`` over the test clips, and ``by_seed``, that of each seed.
    """
    scored: dict[str, dict[Any, Mapping[str, Any]]] = {}
    for result in results:
        file = out / result["name"] / FRAME_SCORES_FILE
        if "failed" not in result and file.is_file():
            seed = result["name"].removeprefix(result["group"])
            scored.setdefault(result["group"], {})[seed] = json.loads(file.read_text("utf-8"))
    pairs: list[tuple[str, str, Mapping[Any, Mapping[str, Any]]]]
    pairs = [(group, other, scored.get(other, {})) for group, other in references.items()]
    taught = {result["group"] for result in results if result.get("teacher")}
    runs = [(run, group in taught) for group, by_seed in scored.items() for run in by_seed.values()]
    for group, by_seed in scored.items():
        for score, own in next(iter(by_seed.values())).items() if group not in switches else ():
            if found := _find_strongest(score, own["digest"], runs):
                name, baseline = found
                pairs.append((group, name, {seed: {score: baseline} for seed in by_seed}))
    for group, by_seed in scored.items():
        if group in taught:
            starts = {seed: _select_start(run) for seed, run in by_seed.items()}
            pairs.append((group, OWN_START, starts))
    return [
        {"group": group, "reference": reference, **row}
        for group, reference, theirs in pairs
        for row in _subtract(scored.get(group, {}), theirs)
    ]


def _find_strongest(
    score: str, digest: str, runs: Sequence[tuple[Mapping[str, Any], bool]]
) -> tuple[str, dict[str, Any]] | None:
    """Return the name and the frame scores of the best baseline that any comparable run has.

    Each run comes with whether it has a teacher; its start is then trained, and so no baseline.
    """
    baselines = [
        (name.replace("_", " "), {**run[score], "scores": values})
        for run, is_taught in runs
        if run.get(score, {}).get("digest") == digest
        for name, values in run[score].get("baselines", {}).items()
        if name != "teacher" and not (is_taught and name == START)
    ]

    def error(baseline: tuple[str, dict[str, Any]]) -> float:
        mean = float(np.nanmean(np.array(baseline[1]["scores"], float)))
        return -mean if baseline[1]["higher_is_better"] else mean

    return min(baselines, key=error, default=None)


def _select_start(run: Mapping[str, Any]) -> dict[str, Any]:
    """Return the frame scores of a run's start, in the form of the run's own."""
    return {
        score: {**each, "scores": each["baselines"][START]}
        for score, each in run.items()
        if START in each.get("baselines", {})
    }


def _subtract(
    ours: Mapping[Any, Mapping[str, Any]], theirs: Mapping[Any, Mapping[str, Any]]
) -> Iterator[dict[str, Any]]:
    """Yield a row for each score that two groups share; both hold frame scores by seed."""
    pairs = [(ours[seed], theirs[seed]) for seed in ours if seed in theirs]
    for score, first in pairs[0][0].items() if pairs else ():
        if any(run.get(score, {}).get("digest") != first["digest"] for p in pairs for run in p):
            continue
        values = np.array([[run[score]["scores"] for run in pair] for pair in pairs], float)
        differences = values[:, 0] - values[:, 1]  # (seeds, frames)
        is_scored = np.isfinite(differences).all(axis=0)
        differences = differences[:, is_scored]
        names = np.array(first["frames"])[is_scored].tolist()
        if len(set(map(clip_name, names))) < MIN_CLIPS:  # neighbouring frames are not independent
            names = [f"{index * MIN_CLIPS // len(names)}/" for index in range(len(names))]
        summary = summarize(differences.mean(axis=0), names)
        yield {
            "score": score,
            "higher_is_better": first["higher_is_better"],
            "difference": summary["value"],
            "interval": summary["interval"],
            "by_seed": differences.mean(axis=1).tolist(),
        }


def difference_table(differences: Sequence[Mapping[str, Any]]) -> Table:
    """Return the rows of :func:`find_differences` as a table; a verdict needs several seeds."""
    has_seeds = any(len(row["by_seed"]) > 1 for row in differences)
    header = ["config and values", "minus", "score", "difference", "95 % interval"]
    table = [[*header, "by seed", "verdict"] if has_seeds else header]
    for row in differences:
        cells = [row["group"], row["reference"], row["score"], format_number(row["difference"])]
        cells.append(" .. ".join(map(format_number, row["interval"])))
        if has_seeds:
            cells += [", ".join(map(format_number, row["by_seed"])), _judge(row)]
        table.append(cells)
    return table


def _judge(row: Mapping[str, Any]) -> str:
    """Return ``tie`` unless the whole interval and all seeds lie on one side of zero."""
    signs = set(np.sign([*row["interval"], *row["by_seed"]]))
    if signs not in ({1}, {-1}):
        return "tie"
    return "better" if (signs == {1}) == row["higher_is_better"] else "worse"
