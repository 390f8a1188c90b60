"""An HTML report on a run or a zoo entry: what it learned, its scores, and what to change."""

import html
import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from registry.errors import ConfigError
from registry.evaluation.results_table import RIDGE_KEY, describe_lack_of_gain
from registry.framing import unwrap_node
from registry.io.atomic import write_text
from registry.io.folders import REPORT, check_output, claim_file
from registry.runtime.shell import predict_command
from registry.wording import format_count
from zoo.catalog.model_refs import parse_reference
from zoo.evaluation.evaluate import score
from zoo.formatting import format_number
from zoo.models import locate as locate_module
from zoo.models.runs import open_run
from zoo.reports.html_pages import html_image, html_page, html_table
from zoo.reports.score_wording import (
    BASELINES,
    UNIT_NOTES,
    Row,
    describe_baseline,
    describe_meaning,
    describe_unit,
    describe_value,
    name_scores,
)

# failure counts of metrics/health -> advice
HEALTH_ADVICE = {
    "dead": "that hardly move: {}. Train longer, or with fewer landmarks.",
    "duplicates": "that always lie on another one: {}. Use fewer landmarks.",
    "on the background": "on the background: {}. Crop to the moving subject: keypoint-zoo "
    "prepare video.",
}
MAX_RELATIVE_JITTER = 1.0  # jitter per movement; landmarks that jump at random have 1.7
MAX_EQUIVARIANCE_ERROR = 20.0  # of metrics/equivariance, in % of the chance level
POSES = (
    "The dots are the landmarks. Where three pictures stand side by side, the model has redrawn "
    "the left one in the pose of the middle one, which gives the right one. A forecast has a red "
    "border, and stands to the right of the true frame."
)
PICTURES = {  # file of a run -> heading, explanation
    "held_out.gif": ("Frames that the training has not seen", POSES),
    "training_frames.gif": ("Training frames", POSES),
    "keypoints.png": (
        "Errors in the test frames",
        "Each labelled keypoint is a ring, joined to its prediction. From the top, the rows show "
        "the best, the middle and the worst frames.",
    ),
    "curve.png": ("The course of the training", "The errors and losses over the iterations."),
}
PANEL = (
    "Inside the model",
    "Each row is one example of the last checked iteration, and each column an input or an "
    "intermediate output, as its title says.",
)
CARD = (
    "From the model's card",
    "Unless its author has given another picture, this shows the model on test frames, which are "
    f"left blank if they may not be published. {POSES}",
)
DIRECTIONS = {True: "Higher is better.", False: "Lower is better.", None: ""}


def report(ref: str | Path, out: str | Path | None = None) -> tuple[Path, list[str]]:
    """Write a self-contained HTML report on a model.

    Args:
        ref: as for ``zoo.load``.
        out: the file; None for ``report.html`` in the folder of the run, or else in the
            working directory.

    Returns:
        The file, and the findings of :func:`diagnose`.

    Raises:
        ZooError, ConfigError: the model does not exist.
        OSError: the page cannot be written.
    """
    reference = parse_reference(ref)
    if reference.kind == "run":
        run = open_run(reference.value)
        folder = run.checkpoint.parent
        title = folder.resolve().name
        summary = _describe_training(run.config)
        is_named = bool(run.config.get("data", {}).get("annotated"))
        metrics_file = folder / "metrics.json"
        scores = (
            json.loads(metrics_file.read_text(encoding="utf-8")) if metrics_file.is_file() else []
        )
        images = {folder / name: texts for name, texts in PICTURES.items()}
        for panel in sorted((folder / "panels").glob("*.png"))[-1:]:
            images[panel] = PANEL
    else:
        package = locate_module.locate(ref).package
        folder = Path()
        title = package.config["name"]
        summary = _describe_training(package.config["training"])
        is_named = package.config["keypoints"]["semantics"] == "annotated"
        scores = [row for row in package.evaluation["results"] if row["origin"] == "ours"]
        pictures = (name for name in package.manifest["files"] if name.startswith("assets/"))
        images = {package.root / name: CARD for name in pictures}
    path = Path(out) if out is not None else folder / "report.html"
    check_output(path, REPORT, [ref])
    try:
        label_free = score(ref, without_labels=True)
    except ConfigError:  # its dataset is not on this machine
        label_free = []
    findings = [*diagnose(scores, label_free, is_named)]
    page = [f"<p>{html.escape(summary)}</p>"]
    if findings:
        items = "".join(f"<li>{html.escape(line)}</li>" for line in findings)
        page.append(f"<h2>Findings</h2><ul>{items}</ul>")
    for image, (heading, explanation) in images.items():
        if image.is_file():
            page += [f"<h2>{heading}</h2><p>{explanation}</p>", html_image(image, heading)]
    for name, rows in {"Scores": scores, "Label-free scores": label_free}.items():
        if rows:
            page += [f"<h2>{name}</h2>", *map(describe_score, rows, name_scores(rows))]
    page += ["<h2>Usage</h2>", f"<pre>{html.escape(predict_command(ref))}</pre>"]
    with claim_file(path):
        # undecodable bytes of file names are escaped
        write_text(path, f"{html_page(title, page)}\n", errors="backslashreplace")
    return path, findings


def diagnose(
    scores: Sequence[Row], label_free: Sequence[Row], is_named: bool = False
) -> Iterator[str]:
    """Yield sentences that interpret the scores and say what to change.

    Args:
        scores: rows with baselines, as in metrics.json.
        label_free: rows of ``score_without_labels``.
        is_named: whether the points were labelled, and so may rest or lie on each other.
    """
    for row, name in zip(scores, name_scores(scores)):
        yield from (f"For the {name}, {line}." for line in describe_lack_of_gain(row))
        sign = 1 if row["higher_is_better"] else -1
        baselines = {
            k: v
            for k, v in row["baselines"].items()
            if v is not None and k not in ("untrained", "start")
        }
        if not baselines or row["higher_is_better"] is None:
            continue
        ridge_value = row.get("extra", {}).get(RIDGE_KEY, row["value"])
        value = max(row["value"], ridge_value, key=lambda v: sign * v)
        best = max(baselines, key=lambda baseline: sign * baselines[baseline])
        fit = "" if value == row["value"] else " with ridge regression"
        model_text = f"The {name}{fit} is {describe_value(row, value)}"
        method = BASELINES.get(best, best.replace("_", " "))
        baseline_text = f"the {format_number(baselines[best])} of the best baseline ({method})"
        if sign * value > sign * baselines[best]:
            yield f"{model_text}, which is better than {baseline_text}."
        else:
            yield f"{model_text}, which is no better than {baseline_text}. Do not rely on it."
    by_protocol = {row["protocol"]: row for row in label_free}
    extra = {} if is_named else by_protocol.get("health", {}).get("extra", {})
    for failure, advice in HEALTH_ADVICE.items():
        if count := round(extra.get(failure, 0)):
            yield f"Landmarks {advice.format(count)}"
    if (
        by_protocol.get("jitter", {}).get("extra", {}).get("jitter per movement", 0)
        > MAX_RELATIVE_JITTER
        and not by_protocol["jitter"].get("warnings")  # as on photographs
    ):
        yield "Landmarks jitter from frame to frame. Smooth them: keypoint-zoo predict --smooth 5."
    if by_protocol.get("equivariance", {}).get("value", 0) > MAX_EQUIVARIANCE_ERROR:
        yield "Landmarks do not follow when the image is rotated or shifted. Train longer."
    if extra and not any(extra.values()):
        yield "Every landmark moves with the foreground."


def _describe_training(cfg: Mapping[str, Any]) -> str:
    """Describe the model and its training data, from a run's config or a package's ``training``."""
    if "train" not in cfg:
        data, steps = cfg.get("dataset") or "unknown data", cfg.get("steps")
        if data == "own":  # what the catalogue calls a user's data
            data = "its author's own data"
        return f"Trained on {data}" + (
            f" for {format_count(steps, 'iteration')}." if steps else "."
        )
    data = unwrap_node(cfg["data"]["train"])
    root = f" ({data['root']})" if "root" in data else ""
    train = cfg["train"]
    init_configs = ", ".join(dict.fromkeys((train.get("init") or {}).values()))
    if "iterations" not in train:  # a recipe
        return f"{cfg['model']['type']}, assembled from {init_configs}."
    init = f", starting from {init_configs}" if init_configs else ""
    return (
        f"{cfg['model']['type']}, trained on {data['type']}{root} for {train['iterations']} "
        f"iterations of {train.get('total_batch_size') or train['batch_size']} items{init}."
    )


def describe_score(row: Row, name: str) -> str:
    """Return the HTML of a row of metrics.json or evaluation.json, with its baselines below it."""
    sentences = [describe_meaning(row), UNIT_NOTES.get(row["unit"])]
    sentences.append(DIRECTIONS[row["higher_is_better"]])
    if (interval := row.get("interval")) and None not in interval:
        low, high = map(format_number, interval)
        sentences.append(f"The 95 % interval of this model's score is {low} to {high}.")
    table = [["method", describe_unit(row) or "score"], ["this model", format_number(row["value"])]]
    for baseline, value in row["baselines"].items():
        if value is not None:
            table.append([describe_baseline(baseline), format_number(value)])
    heading = html.escape(name[0].upper() + name[1:])
    text = html.escape(" ".join(filter(None, sentences)))
    return f"<h3>{heading}</h3><p>{text}</p>{html_table(table)}"
