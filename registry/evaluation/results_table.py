"""The rows of an evaluation as a text table, or as a short summary."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any

from registry.findings import as_finding

RIDGE_KEY = "with ridge"  # key of a metric's extra value, compared with ridge regression baselines
MAX_EXTRA_LINES = 4  # of one score; more extra values share a line
MIN_GAIN = 0.01  # over a run's start, as a share of its score; less counts as none


def store_notes(notes: Sequence[str]) -> dict[str, Any]:
    """Return a row's ``warnings`` and ``findings`` as plain data; nothing without notes."""
    findings = [as_finding(note, "score_note", "note").to_dict() for note in notes]
    return {"warnings": list(map(str, notes)), "findings": findings} if notes else {}


def format_notes(notes: Iterable[str]) -> list[str]:
    """Return a line for each of the ``warnings`` of rows."""
    return [as_finding(note, "score_note", "note").line for note in notes]


def summarize_results(rows: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return each score with its baselines, those that beat it, and the warnings, as lines."""
    lines = []
    for row in rows:
        low, high = row["interval"]
        direction = "higher" if row.get("higher_is_better") else "lower"
        lines.append(
            f"{row['protocol']}: {row['value']:.3f} {row['unit']}".rstrip()
            + f" ({direction} is better; 95 % interval {low:.3f} .. {high:.3f})"
        )
        if RIDGE_KEY in row["extra"]:
            lines.append(f"  {RIDGE_KEY}: {row['extra'][RIDGE_KEY]:.3f}")
        if baselines := [f"{_display_name(name)} {v:.3f}" for name, v in _scored_baselines(row)]:
            lines.append(f"  baselines: {', '.join(baselines)}")
        lines += [f"  {text}" for text in _describe_better_baselines(row)]
    return lines + _describe_warnings(rows)


def format_results(rows: list[dict[str, Any]], width: int | None = None) -> str:
    """Return the rows as an aligned text table, every score beside its baselines.

    Below the table: means by activity, extra values, why a baseline has no score, which
    baselines beat the trained model, and warnings about leaked test data. A table that is wider
    than ``width`` characters is continued below, see :func:`align_columns`.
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
    body = [[format_cell(row) for format_cell in columns.values()] for row in rows]
    lines = align_columns([list(columns), *body], width)
    groups = {tuple(row["activities"]): None for row in rows if row.get("activities")}
    for group in groups:
        group_rows = [row for row in rows if tuple(row.get("activities", ())) == group]
        cells = [
            [row["protocol"], *(f"{row['activities'][g]:.3f}" for g in group)] for row in group_rows
        ]
        lines += align_columns([["by activity", *group], *cells], width)
    footnotes: dict[str, list[str]] = {}  # text -> the protocols it applies to
    for row in rows:
        extras = ((text, value) for text, value in row["extra"].items() if text not in ridge_keys)
        extra_texts = [f"{text} {value:.3f}" for text, value in extras]
        if "baseline_extra" in row or len(extra_texts) > MAX_EXTRA_LINES:
            extra_texts = [", ".join(extra_texts)]  # such as one per time step or landmark
        else:
            extra_texts = [text.removesuffix(".000") for text in extra_texts]  # counts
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
    return "\n".join(lines + _describe_warnings(rows))


def _describe_warnings(rows: Sequence[Mapping[str, Any]]) -> list[str]:
    lines = [text for row in rows for text in row.get("left_out", ())]
    lines += format_notes(text for row in rows for text in row.get("warnings", ()))
    return list(dict.fromkeys(lines))


def _display_name(name: str) -> str:
    return name.replace("_", " ")


def align_columns(cells: Sequence[Sequence[str]], width: int | None = None) -> list[str]:
    """Return a table as aligned lines.

    Columns that do not fit into ``width`` characters follow in further tables, each after an empty
    line and with the first column repeated.

    Example:
        >>> align_columns([["run", "left", "right"], ["a", "1", "2"]], width=12)
        ['run  left', 'a    1', '', 'run  right', 'a    2']
    """
    sizes = [max(map(len, column)) for column in zip(*cells)]
    parts = [[0]]
    for index in range(1, len(sizes)):
        needed = sum(sizes[i] + 2 for i in parts[-1]) + sizes[index]
        if width is not None and needed > width and len(parts[-1]) > 1:
            parts.append([0])
        parts[-1].append(index)
    lines = []
    for part in parts:
        lines += ["", *("  ".join(row[i].ljust(sizes[i]) for i in part).rstrip() for row in cells)]
    return lines[1:]


def _scored_baselines(row: Mapping[str, Any]) -> list[tuple[str, float]]:
    """Return the name and score of each baseline that has one, including those with a ridge."""
    baselines = [(name, value) for name, value in row["baselines"].items() if value is not None]
    return baselines + [(k, v) for k, v in row["extra"].items() if k.endswith(f" {RIDGE_KEY}")]


def describe_lack_of_gain(row: Mapping[str, Any]) -> list[str]:
    """Return a line if a model is no better than its start, with a ridge if both have one."""
    start = row["baselines"].get("start")
    if start is None or row.get("higher_is_better", False) is None:
        return []
    value = row["value"]
    suffix = ""
    if f"start {RIDGE_KEY}" in row.get("extra", {}):  # least squares is erratic with few labels
        start = row["extra"][f"start {RIDGE_KEY}"]
        value = row["extra"][RIDGE_KEY]
        suffix = f" {RIDGE_KEY}"
    gain = value - start if row.get("higher_is_better") else start - value
    scale = abs(start)
    if row.get("higher_is_better") and row.get("unit", "").startswith("%"):
        scale = min(scale, abs(100 - start))  # near 100 %, little is left to gain
    if gain > MIN_GAIN * scale:
        return []
    verdict = "made it worse" if gain < -MIN_GAIN * scale else "gained nothing"
    return [f"training {verdict} here: {value:.3f}{suffix}, from {start:.3f} at its start"]


def _describe_better_baselines(row: Mapping[str, Any]) -> list[str]:
    """Return a line for each baseline that beats the trained model.

    A baseline with a ridge is compared with the model's landmarks with a ridge.
    """
    sign = 1 if row.get("higher_is_better") else -1
    ridge_value = row["extra"].get(RIDGE_KEY)
    model = "the trained model"
    lines = describe_lack_of_gain(row)
    covered = {"start"}
    if lines and row["baselines"].get("start") == row["baselines"].get("untrained"):
        covered.add("untrained")
    for name, value in _scored_baselines(row):
        if name.removesuffix(f" {RIDGE_KEY}") in covered:
            continue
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
