"""The tables and plots of a comparison, and how well label-free scores predict the best run."""

import math
import textwrap
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
from scipy.stats import spearmanr

from components.visualization.curves import plot_curves
from components.visualization.images import write_png
from registry.evaluation.results_table import RIDGE_KEY, align_columns, format_notes
from registry.io.atomic import write_json
from registry.io.folders import replace_outputs
from zoo.catalog.overview import describe_best_baseline
from zoo.formatting import format_mean_and_range, format_number, to_json
from zoo.reports.html_pages import Table, write_tables
from zoo.reports.paired_differences import EXPLANATION, START, difference_table
from zoo.reports.score_wording import describe_meaning
from zoo.reports.trained_table import lay_out_table

Result = Mapping[str, Any]

SCORE_KEYS = ("scores", "label_free")  # of a result; each has rows as in metrics.json
DIFFERENCES = "Paired differences"
MIN_RUNS = 4  # needed to compute a correlation


def values_by_protocol(rows: Sequence[Mapping[str, Any]]) -> dict[str, float]:
    """Return each row's value by protocol, plus its ridge-regression variant if it has one."""
    values = {}
    for row in rows:
        values[row["protocol"]] = row["value"]
        if RIDGE_KEY in row["extra"]:
            values[f"{row['protocol']} {RIDGE_KEY}"] = row["extra"][RIDGE_KEY]
    return values


def _list_columns(result: Result) -> dict[str, float]:
    """Return a run's scores by column; with a teacher, those of keypoints beside their start."""
    columns: dict[str, float] = {}
    for row in [*result["scores"], *result["label_free"]]:
        columns |= values_by_protocol([row])
        if not (result.get("teacher") and "predict_mean" in row["baselines"]):
            continue
        suffix = f" {RIDGE_KEY}" if RIDGE_KEY in row["extra"] else ""
        if (start := (row["baselines"] | row["extra"]).get(START + suffix)) is not None:
            columns[f"{row['protocol']}{suffix} at {START}"] = start
    return columns


def label_free_agreement(results: Sequence[Result]) -> list[dict[str, Any]]:
    """Measure how well label-free scores rank runs, compared with their keypoint errors.

    Args:
        results: runs with ``scores`` and ``label_free``, rows as in ``metrics.json``.

    Returns:
        A row for each pair of a label-free score (or one of its extra values) and a keypoint error
        that at least `MIN_RUNS` runs have. It holds Spearman's correlation (1: the score orders the
        runs as the error does), its p-value, the number of runs, and the error of the run that the
        score would choose, of the best run, and on average.
    """
    signs: dict[str, int] = {}
    for result in results:
        for row in result.get("scores", ()):
            if "predict_mean" in row["baselines"]:  # it compares with annotated keypoints
                sign = -1 if row["higher_is_better"] else 1
                signs |= {row["protocol"]: sign, f"{row['protocol']} {RIDGE_KEY}": sign}
    runs = []
    for result in results:
        label_free = result.get("label_free", ())
        extras = {f"{r['protocol']}: {k}": v for r in label_free for k, v in r["extra"].items()}
        errors = values_by_protocol(result.get("scores", ()))
        runs.append((values_by_protocol(label_free) | extras, errors))
    agreement = []
    for score in dict.fromkeys(name for label_free, _ in runs for name in label_free):
        for error, sign in signs.items():
            pairs = [
                (label_free[score], errors[error])
                for label_free, errors in runs
                if score in label_free and error in errors
            ]
            if len(pairs) < MIN_RUNS:
                continue
            score_values, error_values = np.array(pairs).T
            if np.ptp(score_values) == 0 or np.ptp(error_values) == 0:
                continue
            correlation, p_value = spearmanr(score_values, sign * error_values)
            # SciPy's approximation gives 0 for a perfect order, which chance reaches this often.
            p_value = max(p_value, 2 / math.factorial(len(pairs)))
            agreement.append(
                {
                    "score": score,
                    "error": error,
                    "spearman": float(correlation),
                    "p": float(p_value),
                    "runs": len(pairs),
                    "chosen": float(error_values[score_values.argmin()]),
                    "best": float(sign * (sign * error_values).min()),
                    "mean": float(error_values.mean()),
                }
            )
    return agreement


def comparison_tables(
    results: Sequence[Result],
    agreement: Sequence[Mapping[str, Any]],
    differences: Sequence[Mapping[str, Any]] = (),
) -> dict[str, Table]:
    """Return the tables of a comparison by title."""
    finished = [result for result in results if "failed" not in result]
    values = [_list_columns(result) for result in finished]
    names = list(dict.fromkeys(name for run_values in values for name in run_values))
    summary = [["config and values", "runs", "iterations", "minutes", *names]]
    for group in dict.fromkeys(result["group"] for result in finished):
        members = [i for i, result in enumerate(finished) if result["group"] == group]
        cells = [
            format_mean_and_range([finished[i][key] for i in members])
            for key in ("iterations", "minutes")
        ]
        cells += [
            format_mean_and_range([values[i][name] for i in members if name in values[i]])
            for name in names
        ]
        summary.append([group, str(len(members)), *cells])
    rows = [(run["name"], row) for key in SCORE_KEYS for run in finished for row in run[key]]
    tables = {"All": summary}
    if differences:
        tables[DIFFERENCES] = difference_table(differences)
    tables |= ranking_tables(rows)
    if agreement:
        header = list(agreement[0])
        tables["Choosing without labels"] = [
            header,
            *([format_number(r[k]) for k in header] for r in agreement),
        ]
    failed = [[result["name"], result["failed"]] for result in results if "failed" in result]
    if failed:
        tables["Failed"] = [["run", "reason"], *failed]
    return tables


def ranking_tables(rows: Iterable[tuple[str, Mapping[str, Any]]]) -> dict[str, Table]:
    """Return a table for each protocol of some named rows, by its title."""
    by_title: dict[str, list[tuple[str, Mapping[str, Any]]]] = {}
    for name, row in rows:
        by_title.setdefault(f"{row['protocol']} ({row['unit']})", []).append((name, row))
    return {title: _ranking_table(named_rows) for title, named_rows in by_title.items()}


def _ranking_table(rows: Sequence[tuple[str, Mapping[str, Any]]]) -> Table:
    """Return the value of one protocol for each named row beside its baselines, the best first."""
    sign = -1 if rows[0][1]["higher_is_better"] else 1
    extra = dict.fromkeys(k for _, row in rows for k in row["extra"] if k.endswith(RIDGE_KEY))
    baselines = dict.fromkeys(name for _, row in rows for name in row["baselines"])
    header = [
        "model",
        "value",
        "95 % interval",
        *extra,
        *(name.replace("_", " ") for name in baselines),
    ]
    table = [[*header, "n"]]
    for name, row in sorted(rows, key=lambda item: sign * item[1]["value"]):
        interval = " .. ".join(map(format_number, row["interval"]))
        cells = [row["extra"].get(key) for key in extra]
        cells += [row["baselines"].get(key) for key in baselines]
        table.append(
            [name, format_number(row["value"]), interval, *map(format_number, cells), str(row["n"])]
        )
    return table


def collect_notes(results: Sequence[Result]) -> list[str]:
    """Return the scores that were left out, and the warnings about the others, each once.

    A note that concerns only some runs names their groups.
    """
    finished = [result for result in results if "failed" not in result]
    groups: dict[str, set[str]] = {}
    for result in finished:
        rows = [*result["scores"], *result["label_free"]]
        warnings = (text for row in rows for text in row.get("warnings", ()))
        for note in (*result.get("left_out", ()), *warnings):
            groups.setdefault(note, set()).add(result["group"])
    all_groups = {result["group"] for result in finished}
    return [
        note if names == all_groups else f"{', '.join(sorted(names))}: {note}"
        for note, names in groups.items()
    ]


def describe_best_baselines(results: Sequence[Result]) -> list[str]:
    """Return a line for the strongest baseline of each score, among the runs with the same data."""
    comparable: dict[tuple[str, str | None], list[tuple[str, Mapping[str, Any]]]] = {}
    for result in results:
        for row in result.get("scores", ()):
            key = row["protocol"], row.get("of", {}).get("digest")
            comparable.setdefault(key, []).append((result["group"], row))
    protocols = [protocol for protocol, _ in comparable]
    taught = {result["group"] for result in results if result.get("teacher")}
    lines = []
    for (protocol, _), rows in comparable.items():
        first = rows[0][1]
        choose = max if first["higher_is_better"] else min
        baselines: dict[str, float] = {}
        for group, row in rows:
            with_ridge = {k: v for k, v in row["extra"].items() if k.endswith(f" {RIDGE_KEY}")}
            for name, value in (row["baselines"] | with_ridge).items():
                is_trained = group in taught and name.partition(" ")[0] == START
                if value is not None and not is_trained:
                    baselines[name] = choose(value, baselines.get(name, value))
        groups = ", ".join(dict.fromkeys(group for group, _ in rows))
        title = f"{protocol} of {groups}" if protocols.count(protocol) > 1 else protocol
        if best := describe_best_baseline({**first, "baselines": baselines}):
            lines.append(f"strongest baseline for {title}: {best}")
    return lines


def summarize_comparison(
    results: Sequence[Result],
    agreement: Sequence[Mapping[str, Any]],
    differences: Sequence[Mapping[str, Any]],
    width: int | None,
) -> list[str]:
    """Return the main tables of a comparison as lines, with their baselines, notes and units."""
    lines = []
    for title, rows in comparison_tables(results, agreement, differences).items():
        if title == "All":
            lines += [*align_columns(rows, width), ""]
            lines += describe_best_baselines(results)
            lines += format_notes(collect_notes(results))
            lines += _describe_units(results)
        elif title == DIFFERENCES:
            lines += [
                title,
                *align_columns(rows, width),
                *textwrap.wrap(EXPLANATION, width or 100),
                "",
            ]
        elif title == "Failed":
            lines += [title, *align_columns(rows, width), ""]
    return lines


def summarize_paper_table(
    table: Mapping[str, Any], results: Sequence[Result], width: int | None
) -> list[str]:
    """Return a paper's table as lines, with the baselines, notes and failures of its runs."""
    lines = []
    for title, rows in lay_out_table(table).items():
        lines += [title, *align_columns(rows, width), ""]
    lines += [line for note in table["notes"] for line in textwrap.wrap(note, width or 100)]
    if not table["is_rehearsal"]:
        lines += [*describe_best_baselines(results), *format_notes(collect_notes(results))]
    return lines + [f"{run['name']} failed: {run['failed']}" for run in results if "failed" in run]


def _describe_units(runs: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the scores with their units, by whether lower or higher is better."""
    rows = [row for run in runs for key in SCORE_KEYS for row in run.get(key, ())]
    lines = []
    for direction, higher in (("lower", False), ("higher", True)):
        names = dict.fromkeys(
            f"{row['protocol']} ({row['unit']})" if row["unit"] else row["protocol"]
            for row in rows
            if row["higher_is_better"] == higher
        )
        if names:
            lines.append(f"{direction} is better: {', '.join(names)}")
    return [*lines, ""] if lines else []


def _describe_meanings(runs: Sequence[Result]) -> list[str]:
    rows = (row for run in runs for key in SCORE_KEYS for row in run.get(key, ()))
    meanings = {row["protocol"]: describe_meaning(row) for row in rows}
    return [f"{protocol}: {meaning}" for protocol, meaning in meanings.items() if meaning]


def write_comparison(
    results: Sequence[Result],
    out: Path,
    minutes: float,
    differences: Sequence[Mapping[str, Any]] = (),
    data_notes: Sequence[str] = (),
    table: Mapping[str, Any] | None = None,
) -> dict[str, Any]:
    """Write ``compare.json``, ``compare.md`` and ``compare.html``.

    A paper's ``table``, as :mod:`zoo.reports.trained_table` describes it, comes first in the pages.

    Returns:
        The content of compare.json: ``minutes``, ``runs``, ``differences``, any ``table`` and, from
        :func:`label_free_agreement`, ``without_labels``.
    """
    agreement = label_free_agreement(results)
    document = {"minutes": minutes, "runs": list(results), "without_labels": agreement}
    document["differences"] = list(differences)
    notes = [*data_notes, *collect_notes(results), *filter(None, _describe_units(results))]
    notes += [*_describe_meanings(results), *[EXPLANATION] * bool(differences)]
    tables = comparison_tables(results, agreement, differences)
    if table:
        document["table"] = table
        notes = [*table["notes"], *notes]
        tables = lay_out_table(table) | tables
    images = {}
    for name, plot in plot_settings(results).items():
        images[name] = out / f"{name.partition(' ')[0]}.png"
        write_png(images[name], plot)
    replace_outputs(out, "compare", images.values())
    panels = {r["name"]: out / r["panel"] for r in results if r.get("panel")}
    images |= {name: file for name, file in panels.items() if file.is_file()}  # users delete them
    title = f"{len(results)} runs"
    if all(result.get("timed", True) for result in results):
        title += f" of {minutes:g} minutes"
    if table and table["is_rehearsal"]:
        title += " of a rehearsal"
    write_tables(out / "compare", title, tables, notes, images)
    write_json(out / "compare.json", to_json(document))
    return document


def plot_settings(results: Sequence[Result]) -> dict[str, Any]:
    """Plot each score against each integer option that takes three or more values.

    Examples are the number of landmarks and the number of prior poses.
    """
    finished = [result for result in results if "failed" not in result]
    plots = {}
    for key in dict.fromkeys(key for result in finished for key in result["options"]):
        numbers = [result["options"].get(key) for result in finished]
        all_integers = all(type(number) is int for number in numbers)
        if key == "train.seed" or not all_integers or len(set(numbers)) < 3:
            continue
        lines: dict[str, dict[str, dict[int, list[float]]]] = {}
        for result in finished:
            other_options = {
                k: v for k, v in result["options"].items() if k not in (key, "train.seed")
            }
            name = " ".join(
                [Path(result["config"]).stem, *(f"{k}={v}" for k, v in other_options.items())]
            )
            for row in result["scores"]:
                curves = lines.setdefault(f"{row['protocol']}_{key} ({row['unit']})", {})
                values = curves.setdefault(name, {}).setdefault(result["options"][key], [])
                values.append(row["value"])
        for title, curves in lines.items():
            means = {
                name: [(n, float(np.mean(values))) for n, values in sorted(points.items())]
                for name, points in curves.items()
            }
            plots[title] = plot_curves(means, title, across=key)
    return plots
