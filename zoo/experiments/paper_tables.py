"""The tables of the papers, as printed, with the configs of their rows and a model's own scores.

``paper_tables.json`` holds each by name. ``columns`` says which score of those configs belongs there: a
metric, or the mean of one activity after a slash. A row has the method, the config that trains it
with its options (empty if there is none), and the printed text of each column.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from registry.errors import ConfigError
from zoo.formatting import format_number

Table = list[list[str]]  # the first row is the head


def read_tables() -> dict[str, Any]:
    """Return ``paper_tables.json``."""
    found: dict[str, Any] = json.loads(
        Path(__file__).with_name("paper_tables.json").read_text("utf-8")
    )
    return found


def paper_tables(name: str, scores: Mapping[str, Sequence[Mapping[str, Any]]]) -> dict[str, Table]:
    """Return the tables of that name by title, with a row for each model.

    Args:
        name: ``keypointgan:1``; several tables may have a number in common.
        scores: model -> its rows, as of :func:`zoo.experiments.evaluate.score`.

    Raises:
        ConfigError: there is no such table.
    """
    wanted, known = name.replace(":", " ").split(), read_tables()
    found = {}
    for key, table in known.items():
        paper, place, *_ = key.split()
        if wanted == [paper] or wanted in ([paper, place], [paper, place.rstrip("ab")]):
            columns = table["columns"]
            lines = [["method", *columns, "config"]]
            for method, config, *values in table["rows"]:
                lines.append([method, *values, config])
            for ref, rows in scores.items():
                own = _by_place(rows)
                lines.append(
                    [f"here: {ref}", *(format_number(own.get(c)) for c in columns.values()), ""]
                )
            found[f"{key}: {table['about']}"] = lines
    if not found:
        names = dict.fromkeys(":".join(key.split()[:2]) for key in known)
        raise ConfigError(f"there is no table '{name}'. Known: {', '.join(names)}.")
    return found


def _by_place(rows: Sequence[Mapping[str, Any]]) -> dict[str, float]:
    """Return the scores as columns name them: ``direct``, ``direct/waiting``."""
    found = {row["protocol"]: row["value"] for row in rows}
    for row in rows:
        means = row.get("activities", {})
        found |= {f"{row['protocol']}/{name.rstrip('_')}": v for name, v in means.items()}
    return found
