"""The rows of an evaluation as a text table."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

RIDGE_KEY = "with ridge"  # key of a metric's extra value, compared with ridge regression baselines


def format_results(rows: list[dict[str, Any]]) -> str:
    """Return the rows as an aligned text table, every score beside its baselines.

    Below the table: means by activity, extra values, why a baseline has no score, which
    baselines beat the trained model, and warnings about leaked test data.
    """
    values = [(name, value) for row in rows for name, value in row["baselines"].items()]
    names = dict.fromkeys(name for name, value in values if value is not None)
    ridge_keys = dict.fromkeys(k for row in rows for k in row["extra"] if k.endswith(RIDGE_KEY))
    columns: dict[str, Callable[[dict[str, Any]], str]] = {
        "protocol": lambda row: row["protocol"],
        "metric": lambda row: row["metric"],
        "unit": lambda row: row["unit"],
        "value": lambda row: f"{row['value']:.3f}",
        "95 % interval": lambda row: f"{row['interval'][0]:.3f} .. {row['interval'][1]:.3f}",
        **{key: partial(_format_extra, key) for key in ridge_keys},
        **{_display_name(name): partial(_format_baseline, name) for name in names},
        "n": lambda row: str(row["n"]),
        "crop": lambda row: row["crop"],
    }
    lines = _align_columns(
        [list(columns), *([format_cell(row) for format_cell in columns.values()] for row in rows)]
    )
    groups = {tuple(row["activities"]): None for row in rows if row.get("activities")}
    for group in groups:
        group_rows = [row for row in rows if tuple(row.get("activities", ())) == group]
        cells = [
            [row["protocol"], *(f"{row['activities'][g]:.3f}" for g in group)] for row in group_rows
        ]
        lines += _align_columns([["by activity", *group], *cells])
    footnotes: dict[str, list[str]] = {}  # text -> the protocols it applies to
    for row in rows:
        extras = ((text, value) for text, value in row["extra"].items() if text not in ridge_keys)
        extra_texts = [f"{text} {value:.3f}" for text, value in extras]
        if "baseline_extra" in row:  # one per time step: too many for a line each
            extra_texts = [", ".join(extra_texts)]
        names_by_note: dict[str, list[str]] = {}
        for name, text in row.get("baseline_notes", {}).items():
            names_by_note.setdefault(text, []).append(_display_name(name))
        notes = [f"{', '.join(names)}: {text}" for text, names in names_by_note.items()]
        for text in (*extra_texts, *notes, *_describe_better_baselines(row)):
            footnotes.setdefault(text, []).append(row["protocol"])
    for text, protocols in footnotes.items():
        lines.append(
            f"{'all' if len(protocols) == len(rows) > 1 else ', '.join(protocols)}: {text}"
        )
    lines += dict.fromkeys(text for row in rows for text in row.get("left_out", ()))
    lines += dict.fromkeys(f"note: {text}" for row in rows for text in row.get("warnings", ()))
    return "\n".join(lines)


def _display_name(name: str) -> str:
    return name.replace("_", " ")


def _align_columns(cells: list[list[str]]) -> list[str]:
    widths = [max(map(len, column)) for column in zip(*cells)]
    return ["  ".join(c.ljust(w) for c, w in zip(line, widths)).rstrip() for line in cells]


def _describe_better_baselines(row: Mapping[str, Any]) -> list[str]:
    """Return a line for each baseline that beats the trained model.

    A baseline with a ridge is compared with the model's landmarks with a ridge.
    """
    sign = 1 if row.get("higher_is_better") else -1
    ridge_value = row["extra"].get(RIDGE_KEY)
    model = "the trained model"
    baselines = [(name, value) for name, value in row["baselines"].items() if value is not None]
    baselines += [
        (key, value) for key, value in row["extra"].items() if key.endswith(f" {RIDGE_KEY}")
    ]
    lines = []
    for name, value in baselines:
        both_ridge = ridge_value is not None and "ridge" in name
        model_value, model_name = (
            (ridge_value, f"{model} {RIDGE_KEY}") if both_ridge else (row["value"], model)
        )
        if sign * (value - model_value) > 0:
            lines.append(
                f"{_display_name(name)} is better than {model_name} here: "
                f"{value:.3f} against {model_value:.3f}"
            )
    return lines


def _format_extra(key: str, row: dict[str, Any]) -> str:
    return f"{row['extra'][key]:.3f}" if key in row["extra"] else ""


def _format_baseline(name: str, row: dict[str, Any]) -> str:
    if name not in row["baselines"]:
        return ""
    value = row["baselines"][name]
    return "none" if value is None else f"{value:.3f}"
