"""The section of a card with the scores, their baselines and their protocols."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from zoo.formatting import format_number
from zoo.models.publishing.model_card.markdown import (
    escape,
    inline_code,
    render_table,
)

RESULT_ORIGINS = {
    "ours": "Measured with this package",
    "third-party": "Measured by others",
    "reported-by-paper": "Reported by the paper for its own model, not measured here",
}


def render_results(results: Sequence[Mapping[str, Any]]) -> str:
    """Return one table per origin, so that numbers of different origin are never mixed."""
    sections = []
    for origin, title in RESULT_ORIGINS.items():
        if rows := [row for row in results if row["origin"] == origin]:
            baselines = list(dict.fromkeys(name for row in rows for name in row["baselines"]))
            header = ["data", "protocol", "metric", "value", "interval", "n"]
            header += [escape(name.replace("_", " ")) for name in baselines] + ["crop"]
            table = render_table(header, [_result_cells(row, baselines) for row in rows])
            sections.append(f"### {title}\n\n{table}\n\n{_render_protocols(rows)}")
    return "\n\n".join(sections) or "This package stores no scores."


def _result_cells(row: Mapping[str, Any], baselines: Sequence[str]) -> list[str]:
    data, higher_is_better = row["dataset"], row["higher_is_better"]
    arrow = ""
    if higher_is_better is not None:
        arrow = " ↑" if higher_is_better else " ↓"
    interval = [format_number(end) for end in row["interval"] or ()]
    return [
        escape(data["name"]) + (f", {escape(data['split'])}" if data["split"] else ""),
        inline_code(row["protocol"]),
        f"{inline_code(row['metric'])}, {escape(row['unit'])}{arrow}",
        f"**{format_number(row['value'])}**",
        " to ".join(interval) if len(interval) == 2 else "",
        format_number(row["n"]),
        *(format_number(row["baselines"].get(name)) for name in baselines),
        escape(row["crop"]),
    ]


def _render_protocols(rows: Sequence[Mapping[str, Any]]) -> str:
    lines: dict[str, None] = {}
    for row in rows:
        source = [escape(row["date"]), escape(row["library"]), inline_code(row["command"])]
        provenance = f" ({', '.join(filter(None, source))})" if any(source) else ""
        definition = escape(row["definition"]) or "no definition was given"
        label = f"{inline_code(row['protocol'])}, {inline_code(row['metric'])}"
        lines[f"- {label}: {definition}{provenance}"] = None
    return "\n".join(lines)
