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

Row = Mapping[str, Any]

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
MEANINGS = {  # of the metrics; any other is described by the definition in its row
    "inconsistency": "How much a landmark's offset from the labelled keypoints varies between "
    "individuals.",
    "containment": "How much of each landmark's heatmap lies on the subject.",
    "embedding_distance": "How far a redrawn frame is from the true one, for a network that "
    "recognises individuals.",
    "equivariance_error": "How badly the landmarks follow when the image is rotated, scaled or "
    "shifted.",
    "fvd": "How unlike true videos the predicted ones are, for a network that recognises actions.",
    "useless_landmarks": "The share of useless landmarks: those that hardly move, lie on "
    "another one, or lie on the background.",
    "jitter": "How much the landmarks shake from frame to frame. Those that never move do not "
    "shake, so a baseline may win here.",
    "keypoint_distance": "The distance between the keypoints that another model finds in a redrawn "
    "frame and in the true one.",
    "keypoint_error": "The mean distance of the model's own points from the labelled keypoints, "
    "compared directly.",
    "l1": "The mean difference between the colours of a drawn frame and of the true one.",
    "lpips": "How different a drawn frame and the true one look to a network.",
    "mask_iou": "The overlap of the model's mask with the true one.",
    "motion_error": "How far the movement of the points is from that of the labelled keypoints.",
    "moving_region_error": "The error of a redrawn frame in the places where something has moved.",
    "pck": "The share of the labelled keypoints that are found near enough.",
    "psnr": "How close the colours of a drawn frame are to those of the true one.",
    "regression_accuracy": "The share of the labelled keypoints that are found near enough, after "
    "a linear map from the landmarks to them was fitted on other frames.",
    "regression_error": "The mean distance from the labelled keypoints, after a linear map from "
    "the landmarks to them was fitted on other frames.",
    "ssim": "How alike a drawn frame and the true one are in their local structure.",
    "state_error": "The mean distance of the forecast landmarks from the true ones.",
}
BASELINES = {
    "constant_velocity": "each point keeps its last speed",
    "copy_last": "the last given frame, repeated",
    "copy_source": "the source picture, unchanged",
    "mean_mask": "always the mean mask",
    "nearest_frame": "the labels of the most similar frame",
    "predict_mean": "always the mean pose",
    "ridge_blob": "a linear fit to the outline of what moves",
    "ridge_pixels": "a linear fit to the pixels",
    "start": "this model before its training",
    "still_landmarks": "landmarks that ignore the image",
    "tracking": "the nearest labels, moved by optical flow",
    "uniform_map": "heatmaps that are the same everywhere",
    "untrained": "this network with random weights",
    "wrong_condition": "a forecast for another class",
}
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
        images = {}  # a package does not record what the pictures of its card show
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
    for name, rows in {"Scores": scores, "Label-free scores": label_free}.items():
        if rows:
            page += [f"<h2>{name}</h2>", *map(describe_score, rows)]
    for image, (heading, explanation) in images.items():
        if image.is_file():
            page += [f"<h2>{heading}</h2><p>{explanation}</p>", html_image(image, heading)]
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
    for row in scores:
        yield from (f"{row['protocol']}: {line}." for line in describe_lack_of_gain(row))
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
        best = max(baselines, key=lambda name: sign * baselines[name])
        model_text = f"{row['protocol']}: {format_number(value)} {row['unit']}"
        baseline_text = f"{best.replace('_', ' ')} ({format_number(baselines[best])})"
        if sign * value > sign * baselines[best]:
            yield f"{model_text}, better than {baseline_text}, the best baseline."
        else:
            yield f"{model_text}, no better than {baseline_text}. Do not rely on it."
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


def describe_meaning(row: Mapping[str, Any]) -> str:
    """Return a sentence on what the score in a row of metrics.json measures; it may be empty."""
    metric = row["metric"].partition("-")[0]  # what follows names a variant: lpips-alex-v0.1
    return MEANINGS.get(metric) or str(row.get("definition", ""))


def describe_score(row: Mapping[str, Any]) -> str:
    """Return the HTML of a row of metrics.json or evaluation.json, with its baselines below it."""
    sentences = [describe_meaning(row), DIRECTIONS[row["higher_is_better"]]]
    if (interval := row.get("interval")) and None not in interval:
        low, high = map(format_number, interval)
        sentences.append(f"The 95 % interval of this model's score is {low} to {high}.")
    table = [["method", row["unit"] or "score"], ["this model", format_number(row["value"])]]
    for name, value in row["baselines"].items():
        if value is not None:
            label = name.replace("_", " ") + (f": {BASELINES[name]}" if name in BASELINES else "")
            table.append([label, format_number(value)])
    text = html.escape(" ".join(filter(None, sentences)))
    return f"<h3>{html.escape(row['protocol'])}</h3><p>{text}</p>{html_table(table)}"
