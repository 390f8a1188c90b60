"""The gallery of the bundled models, docs/results/models.md."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from pathlib import Path
from typing import Any

from markdown_blocks import markdown, table, wrap

import zoo
from zoo.catalog import overview
from zoo.catalog.scores import describe_runs
from zoo.formatting import format_number

RESULTS = "docs/results/"
PREVIEWS = Path(__file__).resolve().parents[2] / RESULTS / "previews"
FOR_USE = "Models for your recordings"
EXAMPLES = ("named keypoints", "discovered landmarks", "animation", "video prediction")


def model_page(catalogue: Iterable[zoo.Entry]) -> Iterator[str]:
    """Yield the blocks of the gallery of the bundled ones among some entries."""
    titles = (FOR_USE, *(f"Examples of {kind}" for kind in EXAMPLES))
    groups: dict[str, list[tuple[zoo.Entry, dict[str, Any]]]] = {title: [] for title in titles}
    for entry in sorted(catalogue, key=lambda entry: entry.scope):  # generated data come first
        if entry.weights == "bundled" and entry.folder:
            config = zoo.info(entry.folder).config or {}
            groups[_group(entry, config)].append((entry, config))
    yield "# Bundled models"
    yield wrap(
        "These trained models come with the library. To apply one, run "
        "`keypoint-zoo predict NAME clip.mp4 --out results`, or call `zoo.load(NAME)` in Python. "
        "The pictures illustrate what a model finds. To judge it, read its scores, which "
        "stand below each picture."
    )
    yield f"## {FOR_USE}"
    yield wrap(
        "These models have not learned from the recordings on which they are scored, though some "
        "of those informed their settings. A superseded model stays for the programs that use it."
    )
    for entry, config in sorted(groups[FOR_USE], key=lambda item: bool(item[0].superseded_by)):
        yield from _model_section(entry, config)
    yield "## About the examples"
    yield wrap(
        "**The remaining models are not meant for your recordings.** Each knows only generated "
        "data, or the recordings of one rig, and shows what a method can learn on a CPU. For your "
        "own subject, [train a model](../index.md#which-use-is-yours)."
    )
    for title in titles[1:]:
        if groups[title]:
            yield f"## {title}"
        for entry, config in groups[title]:
            yield from _model_section(entry, config)
    yield "## All examples"
    yield wrap(
        "Each model has its own test data, so its scores stand in its section. The evaluation "
        "guide explains their [baselines](../guides/evaluation.md#baselines). The zoo's other "
        "entries are [configs](../reference/paper-index.md#shipped-configs) without weights."
    )
    rows = []
    for entry, config in chain(*(groups[title] for title in titles[1:])):
        link = f"[{entry.name}](#{entry.name.replace('.', '')})"
        finds = overview.describe_outputs(config)
        rows.append((link, entry.method, finds, entry.scope, markdown(entry.dataset)))
    yield table(("model", "method", "finds", "scope", "trained on"), rows)


def _group(entry: zoo.Entry, config: dict[str, Any]) -> str:
    if overview.is_tested_elsewhere(entry):
        return FOR_USE
    named, discovered, animation, prediction = (f"Examples of {kind}" for kind in EXAMPLES)
    if verb := overview.TASK_VERBS.get(config["task"]):
        return prediction if verb == "forecasts" else animation
    return named if config["keypoints"]["semantics"] == "annotated" else discovered


def _model_section(entry: zoo.Entry, config: dict[str, Any]) -> Iterator[str]:
    keypoints, training = config["keypoints"], config["training"]
    finds = overview.describe_outputs(config)
    if keypoints["semantics"] == "annotated":
        finds += ": " + ", ".join(f"`{name}`" for name in keypoints["names"])
    size = config["preprocess"]["image_size"]
    inputs = f"{size} x {size} pixels" if size else ""
    if overview.get_crop_scale(config):
        inputs += ", cropped around the subject, so `predict` needs `--crop`"
    run = {key: training.get(key) for key in ("config", "steps", "seed", "hardware")}
    run |= {"config": entry.config.name} if entry.config else {}  # the one that trains it today
    commands = dict.fromkeys(result["command"] for result in entry.results)
    facts = {
        "Finds": finds,
        "Scope": overview.describe_scope(entry),
        "Input": inputs,
        "Downloads once": ", ".join(f"`{row['repo_id']}`" for row in config.get("backbones", ())),
        "Data": "; ".join(filter(None, (entry.dataset, entry.data_licence))),
        "Licence of the weights": entry.license,
        "Builds on": entry.paper,
        "Training": ", ".join(f"{key} `{v}`" for key, v in run.items() if v is not None),
        "Measured with": ", ".join(f"`{command}`" for command in commands if command),
    }
    yield f"### {entry.name}"
    yield wrap(markdown(entry.summary))
    if successor := entry.superseded_by:
        yield f"**It is superseded by [{successor}](#{successor}).**"
    elif overview.is_recommended(entry):
        yield f"`{overview.run_command(entry)}`"
    if preview := json.loads((PREVIEWS / "index.json").read_bytes()).get(entry.name):
        yield f"![Outputs of {entry.name}]({PREVIEWS.name}/{entry.name}.webp)"
        yield wrap(f"*{preview['caption']}*")
    yield '<details markdown="1">\n<summary>Inputs, data, licence and scores</summary>'
    lines = (f"- {name}: {markdown(text)}" for name, text in facts.items() if text)
    yield "\n".join(wrap(line, "  ") for line in lines)
    if entry.results:
        yield _score_table(entry.results)
    if scores := [score for score in entry.scores if score["source"].startswith(RESULTS)]:
        yield "It is also scored on real recordings:"
        yield "\n".join(map(_describe_score, scores))
    yield "</details>"


def _describe_score(score: dict[str, Any]) -> str:
    """Return an item of a list, which links to the method of a score."""
    link = f"[{score['dataset']}]({score['source'].removeprefix(RESULTS)})"
    text = f"- {link}, {score['subset']}: **{format_number(score['value'])}** ({_metric(score)})"
    if runs := describe_runs(score):
        text += f", the mean of {runs}"
    if baseline := overview.describe_best_baseline(score):
        text += f", against {baseline}"
    if "tuned_on_test" in score:
        text += f"; tuned on the test data: {score['tuned_on_test']}"
    return wrap(text, "  ")


def _score_table(results: Sequence[dict[str, Any]]) -> str:
    """Return a table with a column for each result, and a row for the model and each baseline."""
    columns = [
        {
            "**this model**": f"**{format_number(result['value'])}**",
            "95 % interval": " to ".join(map(format_number, result["interval"] or ())),
        }
        | {
            name.replace("_", " "): format_number(value)
            for name, value in result["baselines"].items()
            if value is not None
        }
        for result in results
    ]
    rows = [
        (name, *(column.get(name, "") for column in columns))
        for name in dict.fromkeys(chain(*columns))
    ]
    data = (filter(None, (r["dataset"]["name"], r["dataset"]["split"])) for r in results)
    rows.append(("data", *(markdown(", ".join(parts)) for parts in data)))
    rows.append(("items scored", *(format_number(result["n"]) for result in results)))
    rows.append(("protocol", *(f"`{result['protocol']}`" for result in results)))
    return table(("", *map(_metric, results)), rows)


def _metric(result: dict[str, Any]) -> str:
    arrow = {True: " ↑", False: " ↓", None: ""}[result["higher_is_better"]]
    return markdown(overview.describe_metric(result)) + arrow
