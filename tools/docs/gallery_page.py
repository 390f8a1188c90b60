"""The gallery of the bundled models, docs/results/models.md."""

import json
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from markdown_blocks import markdown, wrap

import zoo
from zoo.catalog import overview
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
        "The zoo's other entries are [configs](../reference/paper-index.md#shipped-configs) "
        "without weights. The README's table says whose method each model is, and what it has "
        "learned from."
    )
    yield wrap(
        "The pictures only illustrate what a model finds. To judge it, open the details below its "
        "picture, which compare it with the strongest "
        "[baseline](../guides/evaluation.md#baselines). Each model has its own test data, so the "
        "scores do not rank the models. `keypoint-zoo info NAME` prints a model's paper, config, "
        "intervals and other baselines. Its card, in its folder under `zoo/bundled/`, says how it "
        "was trained and measured."
    )
    yield f"## {FOR_USE}"
    yield wrap(
        "These models have not learned from the recordings on which they are scored, though some "
        "of those informed their settings."
    )
    for entry, config in groups[FOR_USE]:
        yield from _model_section(entry, config)
    yield "## About the examples"
    yield wrap(
        "**The remaining models are not meant for your recordings.** Each knows only generated "
        "data, and shows what a method can learn on a CPU. For your "
        "own subject, [train a model](../index.md#which-use-is-yours)."
    )
    yield wrap(
        "Their scores have the names that the commands print. *Containment* is the share of the "
        "landmarks' heatmaps that lies on the subject, and *state error* is the error of forecast "
        "landmarks. The baselines *copy source* and *copy last* return a given frame unchanged, "
        "and *uniform map* is a flat heatmap. An *item* is one test image or clip."
    )
    for title in titles[1:]:
        if groups[title]:
            yield f"## {title}"
        for entry, config in groups[title]:
            yield from _model_section(entry, config)


def _group(entry: zoo.Entry, config: dict[str, Any]) -> str:
    if overview.is_tested_elsewhere(entry):
        return FOR_USE
    named, discovered, animation, prediction = (f"Examples of {kind}" for kind in EXAMPLES)
    if verb := overview.TASK_VERBS.get(config["task"]):
        return prediction if verb == "forecasts" else animation
    return named if config["keypoints"]["semantics"] == "annotated" else discovered


def _model_section(entry: zoo.Entry, config: dict[str, Any]) -> Iterator[str]:
    keypoints = config["keypoints"]
    finds = f"{keypoints['count']} landmarks"
    if keypoints["semantics"] == "annotated":
        names = ", ".join(f"`{name}`" for name in keypoints["names"])
        finds = f"{keypoints['count']} named keypoints: {names}"
    if verb := overview.TASK_VERBS.get(config["task"]):
        finds += f". It also {verb}."
    size = config["preprocess"]["image_size"]
    inputs = f"{size} x {size} pixels" if size else ""
    if overview.get_crop_scale(config):
        inputs += ", cropped around the subject, which `predict` does by itself"
    backbones = dict.fromkeys(f"`{row['repo_id']}`" for row in config.get("backbones", ()))
    facts = {
        "Finds": finds,
        "Input": inputs,
        "Downloads once": ", ".join(backbones),
        "Training data": entry.dataset,
        "Its source and licence": entry.data_licence,
        "Licence of the weights": entry.license,
    }
    if entry.dataset == "none":
        facts["Training data"] = facts.pop("Its source and licence")
    yield f"### {entry.name}"
    yield wrap(markdown(entry.summary))
    if overview.is_tested_elsewhere(entry):
        yield f"`{overview.run_command(entry)}`"
    if preview := json.loads((PREVIEWS / "index.json").read_bytes()).get(entry.name):
        yield f"![Outputs of {entry.name}]({PREVIEWS.name}/{entry.name}.webp)"
        yield wrap(f"*{preview['caption']}*")
    yield '<details markdown="1">\n<summary>Inputs, data, licence and scores</summary>'
    lines = (f"- {name}: {markdown(text)}" for name, text in facts.items() if text)
    yield "\n".join(wrap(line, "  ") for line in (*lines, *_describe_scores(entry)))
    yield "</details>"


def _describe_scores(entry: zoo.Entry) -> Iterator[str]:
    """Yield list items: links to the results pages, and an example's scores on its own data."""
    sources = dict.fromkeys(score["source"] for score in entry.scores if "model" not in score)
    for source in sources:
        if source.startswith(RESULTS):
            yield f"- It is [scored on other labs' recordings]({source.removeprefix(RESULTS)})."
    if overview.is_tested_elsewhere(entry) and sources:
        return
    for result in entry.results:
        line = f"- Score ({_metric(result)}): **{format_number(result['value'])}**"
        if baseline := overview.describe_best_baseline(result):
            line += f" against {baseline}"
        yield f"{line}, on {format_number(result['n'])} items"


def _metric(result: dict[str, Any]) -> str:
    arrow = {True: " ↑", False: " ↓", None: ""}[result["higher_is_better"]]
    return markdown(overview.describe_metric(result)) + arrow
