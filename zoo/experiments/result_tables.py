"""What a comparison found: tables, and how well scores without labels tell the better run."""

from __future__ import annotations

import base64
import html
import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import MappingProxyType
from typing import Any

import numpy as np
from scipy.stats import spearmanr

from components.visualization.draw import plot_curves, write_png
from registry.evaluation.evaluator import RIDGE
from registry.io.atomic import atomic_write
from zoo.formatting import format_number, to_json

Result = Mapping[str, Any]
Table = list[list[str]]  # the first row is the head

FEWEST = 4  # runs of a correlation
STYLE = """body{font:16px/1.45 system-ui;margin:1.5em auto;max-width:70em;padding:0 1em;color:#222}
div,pre{overflow-x:auto}table{border-collapse:collapse;margin:1em 0}img{max-width:100%}
td,th{padding:.25em .7em;border-bottom:1px solid #ddd;text-align:left}"""


def values_by_protocol(rows: Sequence[Mapping[str, Any]]) -> dict[str, float]:
    """Return the values of rows by protocol, and those with a ridge."""
    found = {}
    for row in rows:
        found[row["protocol"]] = row["value"]
        if RIDGE in row["extra"]:
            found[f"{row['protocol']} {RIDGE}"] = row["extra"][RIDGE]
    return found


def label_free_agreement(results: Sequence[Result]) -> list[dict[str, Any]]:
    """Tell how well scores without labels choose between runs.

    Args:
        results: runs with ``scores`` and ``label_free``, rows as in ``metrics.json``.

    Returns:
        For each score without labels, its further figures too, and each error of keypoints that at
        least `FEWEST` runs have:
        Spearman's correlation (1: the score orders the runs as the error does), its p-value, the
        number of runs, and the error of the run that the score would choose, of the best run, and
        of all on average.
    """
    signs: dict[str, int] = {}
    for result in results:
        for row in result.get("scores", ()):
            if "predict_mean" in row["baselines"]:  # it compares with annotated keypoints
                sign = -1 if row["higher_is_better"] else 1
                signs |= {row["protocol"]: sign, f"{row['protocol']} {RIDGE}": sign}
    runs = []
    for result in results:
        free = result.get("label_free", ())
        further = {f"{r['protocol']}: {k}": v for r in free for k, v in r["extra"].items()}
        runs.append(
            (values_by_protocol(free) | further, values_by_protocol(result.get("scores", ())))
        )
    found = []
    for score in dict.fromkeys(name for free, _ in runs for name in free):
        for error, sign in signs.items():
            pairs = [(f[score], e[error]) for f, e in runs if score in f and error in e]
            if len(pairs) < FEWEST:
                continue
            own, true = np.array(pairs).T
            if np.ptp(own) == 0 or np.ptp(true) == 0:
                continue
            correlation, p = spearmanr(own, sign * true)
            found.append(
                {
                    "score": score,
                    "error": error,
                    "spearman": float(correlation),
                    "p": float(p),
                    "runs": len(pairs),
                    "chosen": float(true[own.argmin()]),
                    "best": float(sign * (sign * true).min()),
                    "mean": float(true.mean()),
                }
            )
    return found


def comparison_tables(
    results: Sequence[Result], chosen: Sequence[Mapping[str, Any]]
) -> dict[str, Table]:
    """Return the tables of a comparison by title."""
    done = [result for result in results if "failed" not in result]
    values = [values_by_protocol([*result["scores"], *result["label_free"]]) for result in done]
    names = list(dict.fromkeys(name for found in values for name in found))
    summary = [["config and values", "runs", "iterations", "minutes", *names]]
    for group in dict.fromkeys(result["group"] for result in done):
        own = [i for i, result in enumerate(done) if result["group"] == group]
        cells = [_spread([done[i][key] for i in own]) for key in ("iterations", "minutes")]
        cells += [_spread([values[i][name] for i in own if name in values[i]]) for name in names]
        summary.append([group, str(len(own)), *cells])
    found = {"All": summary}
    rows = [(result["name"], row) for result in done for row in result["scores"]]
    rows += [(result["name"], row) for result in done for row in result["label_free"]]
    for title in dict.fromkeys(f"{row['protocol']} ({row['unit']})" for _, row in rows):
        own_rows = [each for each in rows if f"{each[1]['protocol']} ({each[1]['unit']})" == title]
        found[title] = ranking_table(own_rows)
    if chosen:
        head = list(chosen[0])
        found["Choosing without labels"] = [
            head,
            *([format_number(r[k]) for k in head] for r in chosen),
        ]
    failed = [[result["name"], result["failed"]] for result in results if "failed" in result]
    if failed:
        found["Failed"] = [["run", "reason"], *failed]
    return found


def ranking_table(rows: Sequence[tuple[str, Mapping[str, Any]]]) -> Table:
    """Return the value of one protocol for each named row beside its baselines, the best first."""
    better = -1 if rows[0][1]["higher_is_better"] else 1
    extra = dict.fromkeys(k for _, row in rows for k in row["extra"] if k.endswith(RIDGE))
    others = dict.fromkeys(name for _, row in rows for name in row["baselines"])
    head = ["model", "value", "95 % interval", *extra, *(name.replace("_", " ") for name in others)]
    table = [[*head, "n"]]
    for name, row in sorted(rows, key=lambda each: better * each[1]["value"]):
        interval = " .. ".join(map(format_number, row["interval"]))
        cells = [row["extra"].get(key) for key in extra]
        cells += [row["baselines"].get(key) for key in others]
        table.append(
            [name, format_number(row["value"]), interval, *map(format_number, cells), str(row["n"])]
        )
    return table


def _spread(values: Sequence[float]) -> str:
    """Return the mean and, of several different values, their range."""
    if not values:
        return ""
    mean = format_number(float(np.mean(values)))
    same = min(values) == max(values)
    return (
        mean if same else f"{mean} ({format_number(min(values))} .. {format_number(max(values))})"
    )


def write_comparison(results: Sequence[Result], out: Path, minutes: float) -> dict[str, Any]:
    """Write ``compare.json``, ``compare.md`` and ``compare.html``.

    Returns:
        The content of compare.json: ``minutes``, ``runs`` and, from :func:`label_free_agreement`,
        ``without_labels``.
    """
    chosen = label_free_agreement(results)
    document = {"minutes": minutes, "runs": list(results), "without_labels": chosen}
    notes = dict.fromkeys(note for result in results for note in result.get("left_out", ()))
    pictures = {}
    for name, picture in plot_settings(results).items():
        pictures[name] = out / f"{name.partition(' ')[0]}.png"
        write_png(pictures[name], picture)
    pictures |= {r["name"]: out / r["panel"] for r in results if r.get("panel")}
    title = f"{len(results)} runs of {minutes:g} minutes"
    write_tables(out / "compare", title, comparison_tables(results, chosen), [*notes], pictures)
    write_text(out / "compare.json", json.dumps(to_json(document), indent=2))
    return document


def plot_settings(results: Sequence[Result]) -> dict[str, Any]:
    """Return pictures of each score against each setting with three or more whole numbers.

    Such settings are the number of landmarks, or of prior poses.
    """
    done = [result for result in results if "failed" not in result]
    found = {}
    for key in dict.fromkeys(key for result in done for key in result["options"]):
        numbers = [result["options"].get(key) for result in done]
        whole = all(type(number) is int for number in numbers)
        if key == "train.seed" or not whole or len(set(numbers)) < 3:
            continue
        lines: dict[str, dict[str, dict[int, list[float]]]] = {}
        for result in done:
            others = {k: v for k, v in result["options"].items() if k not in (key, "train.seed")}
            name = " ".join([Path(result["config"]).stem, *(f"{k}={v}" for k, v in others.items())])
            for row in result["scores"]:
                own = lines.setdefault(f"{row['protocol']}_{key} ({row['unit']})", {})
                values = own.setdefault(name, {}).setdefault(result["options"][key], [])
                values.append(row["value"])
        for title, own in lines.items():
            means = {
                name: [(n, float(np.mean(values))) for n, values in sorted(points.items())]
                for name, points in own.items()
            }
            found[title] = plot_curves(means, title, across=key)
    return found


def write_tables(
    path: Path,
    title: str,
    found: Mapping[str, Table],
    notes: Sequence[str] = (),
    pictures: Mapping[str, Path] = MappingProxyType({}),
) -> None:
    """Write tables, by title, as ``path``.md and as a page ``path``.html, with pictures by name."""
    text = [f"# {title}", *notes]
    page = [f"<p>{html.escape(note)}</p>" for note in notes]
    for name, table in found.items():
        lines = [f"| {' | '.join(c.replace('|', '/') for c in row)} |" for row in table]
        lines.insert(1, f"|{'---|' * len(table[0])}")
        text += [f"## {name}", "\n".join(lines)]
        page += [f"<h2>{html.escape(name)}</h2>", html_table(table)]
    for name, picture in pictures.items():
        page += [f"<h2>{html.escape(name)}</h2>", html_image(picture)]
    write_text(path.with_name(f"{path.name}.md"), "\n\n".join(text))
    write_text(path.with_name(f"{path.name}.html"), html_page(title, page))


def write_text(path: Path, text: str) -> None:
    """Write a text file atomically, also with names of files that are not UTF-8."""
    with atomic_write(path) as temporary:
        temporary.write_text(f"{text}\n", encoding="utf-8", errors="backslashreplace")


def html_page(title: str, parts: Sequence[str]) -> str:
    """Return a page that needs no other file and fits a phone."""
    head = '<!doctype html><html lang="en"><meta charset="utf-8">'
    head += '<meta name="viewport" content="width=device-width, initial-scale=1">'
    named = html.escape(title)
    head += f"<title>{named}</title><style>{STYLE}</style><h1>{named}</h1>"
    return "\n".join([head, *parts])


def html_image(path: Path, text: str = "") -> str:
    """Return an image with its file in it; ``text`` is for those who do not see it."""
    data = base64.b64encode(path.read_bytes()).decode()
    kind = path.suffix.removeprefix(".")
    return f'<img alt="{html.escape(text)}" src="data:image/{kind};base64,{data}">'


def html_table(table: Table) -> str:
    """Return a table; its first row is the head."""
    rows = []
    for row, cell in zip(table, ["th", *["td"] * (len(table) - 1)]):
        rows.append("".join(f"<{cell}>{html.escape(text)}</{cell}>" for text in row))
    return f"<div><table>{''.join(f'<tr>{row}</tr>' for row in rows)}</table></div>"
