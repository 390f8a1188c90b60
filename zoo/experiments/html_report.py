"""One page about a run or an entry: what it learned, how well, and what to change."""

from __future__ import annotations

import html
import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from registry.data.out_of_distribution import predict_command
from registry.errors import ConfigError
from registry.evaluation.evaluator import RIDGE
from zoo.catalog.references import parse_reference
from zoo.experiments.evaluate import score
from zoo.experiments.result_tables import Table, html_image, html_page, html_table, write_text
from zoo.formatting import format_number
from zoo.models import locate as locate_module
from zoo.models.load import open_run

Row = Mapping[str, Any]

# further figures of metrics/health, and what helps
USELESS = {
    "dead": "that hardly move: {}. Train longer, or with fewer landmarks.",
    "duplicates": "that always lie on another one: {}. Use fewer landmarks.",
    "on the background": "on the background: {}. Let the crop follow what moves: keypoint-zoo "
    "prepare video.",
}
UNSTEADY = 1.0  # jitter per movement; landmarks that jump at random have 1.7
LOOSE = 20.0  # % of chance, of metrics/equivariance
PICTURES = {
    "held_out.gif": "Landmarks on frames that it has not learned from",
    "training_frames.gif": "Landmarks on frames that it has learned from",
    "keypoints.png": "Annotated keypoints (rings) and those found, in the best, middle and worst "
    "test frames",
    "curve.png": "Errors and losses over the iterations",
}


def report(ref: str | Path, out: str | Path | None = None) -> tuple[Path, list[str]]:
    """Write a page about a model; it needs no other file.

    Args:
        ref: as for ``zoo.load``.
        out: the file; None for ``report.html`` in the folder of the run, or in this one.

    Returns:
        The file, and what the figures say.

    Raises:
        ZooError, ConfigError: the model does not exist.
        OSError: the page cannot be written.
    """
    reference = parse_reference(ref)
    if reference.kind == "run":
        run = open_run(reference.value)
        folder = run.checkpoint.parent
        title, facts = folder.resolve().name, _facts(run.config)
        file, use = folder / "metrics.json", predict_command(ref, folder / "usual.json")
        scores = json.loads(file.read_text(encoding="utf-8")) if file.is_file() else []
        pictures = {folder / name: text for name, text in PICTURES.items()}
        for panel in sorted((folder / "panels").glob("*.png"))[-1:]:
            pictures[panel] = "What the model makes on the way"
    else:
        package = locate_module.locate(ref).package
        folder, title, facts = Path(), package.config["name"], _facts(package.config["training"])
        use = predict_command(ref, package.config.get("usual"))
        scores = [row for row in package.evaluation["results"] if row["origin"] == "ours"]
        pictures = dict.fromkeys(sorted((package.root / "assets").glob("*.png")), "The model")
    try:
        free = score(ref, without_labels=True)
    except ConfigError:  # its data are not here
        free = []
    said = [*diagnose(scores, free)]
    page = [f"<p>{html.escape(facts)}</p>", "<h2>In words</h2>"]
    page += [f"<ul>{''.join(f'<li>{html.escape(line)}</li>' for line in said)}</ul>"]
    for name, rows in {"Scores": scores, "Scores that need no annotation": free}.items():
        if rows:
            page += [f"<h2>{name}</h2>", html_table(_table(rows))]
    for picture, text in pictures.items():
        if picture.is_file():
            page += [f"<h2>{text}</h2>", html_image(picture, text)]
    page += ["<h2>Use</h2>", f"<pre>{html.escape(use)}</pre>"]
    written = Path(out) if out is not None else folder / "report.html"
    write_text(written, html_page(title, page))
    return written, said


def diagnose(scores: Sequence[Row], free: Sequence[Row]) -> Iterator[str]:
    """Yield what the figures say, and what to change.

    Args:
        scores: rows with baselines, as in metrics.json.
        free: those that need no annotation, see :func:`zoo.experiments.label_free_scores.score_without_labels`.
    """
    for row in scores:
        sign = 1 if row["higher_is_better"] else -1
        others = {k: v for k, v in row["baselines"].items() if v is not None and k != "untrained"}
        if not others or row["higher_is_better"] is None:
            continue
        own = max(
            row["value"], row.get("extra", {}).get(RIDGE, row["value"]), key=lambda v: sign * v
        )
        best = max(others, key=lambda name: sign * others[name])
        ours = f"{row['protocol']}: {format_number(own)} {row['unit']}"
        other = f"{best.replace('_', ' ')} ({format_number(others[best])})"
        if sign * own > sign * others[best]:
            yield f"{ours}, better than {other}, the best of what it was compared with."
        else:
            yield f"{ours}, no better than {other}. Do not rely on it."
    found = {row["protocol"]: row for row in free}
    extra = found.get("health", {}).get("extra", {})
    for kind, advice in USELESS.items():
        if count := round(extra.get(kind, 0)):
            yield f"Landmarks {advice.format(count)}"
    if found.get("jitter", {}).get("extra", {}).get("jitter per movement", 0) > UNSTEADY:
        yield "Landmarks tremble from frame to frame. Smooth them: keypoint-zoo predict --smooth 5."
    if found.get("equivariance", {}).get("value", 0) > LOOSE:
        yield "Landmarks leave their places when the picture is turned or shifted. Train longer."
    if extra and not any(extra.values()):
        yield "Every landmark moves, with what moves in the picture."


def _facts(stated: Mapping[str, Any]) -> str:
    """Say what was trained on what, from a run's config or a package's ``training``."""
    if "train" not in stated:
        data, steps = stated.get("dataset") or "unknown data", stated.get("steps")
        return f"Trained on {data}" + (f" for {steps} iterations." if steps else ".")
    data = stated["data"]["train"]
    data = data.get("frame_dataset", data)
    where = f" ({data['root']})" if "root" in data else ""
    train = stated["train"]
    origins = ", ".join(dict.fromkeys((train.get("init") or {}).values()))
    return (
        f"{stated['model']['type']}, trained on {data['type']}{where} for {train['iterations']} "
        f"iterations of {train['batch_size']} items{origins and f', starting from {origins}'}."
    )


def _table(rows: Sequence[Row]) -> Table:
    """Return scores, each beside its baselines."""
    names = list(dict.fromkeys(name for row in rows for name in row["baselines"]))
    table = [["score", "unit", "value", "95 % interval", *(n.replace("_", " ") for n in names)]]
    for row in rows:
        interval = " to ".join(map(format_number, row["interval"] or ()))
        values = [format_number(row["baselines"].get(name)) for name in names]
        table.append([row["protocol"], row["unit"], format_number(row["value"]), interval, *values])
    return table
