"""Several models on the same data."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from components.visualization.draw import plot_curves, write_png
from registry.config.loader import find_config
from registry.errors import ConfigError
from registry.runtime.progress import write_line
from zoo.errors import ZooError
from zoo.experiments.evaluate import score
from zoo.experiments.result_tables import Table, ranking_table, write_tables, write_text
from zoo.formatting import to_json

Rows = list[dict[str, Any]]
Points = list[tuple[int, float]]


def leaderboard(
    data: str, refs: Sequence[str], out: Path
) -> tuple[dict[str, Rows], dict[str, str]]:
    """Score models, add them to those in ``out``, and write ``leaderboard`` .json, .md and .html.

    Args:
        data: a config, whose data and metrics are used for all.
        refs: any references that :func:`zoo.load` accepts.
        out: folder; the models there stay, if they were scored on the same data.

    Returns:
        The rows of each model, and why others could not be scored.

    Raises:
        ConfigError: there is no such config.
    """
    file = out / "leaderboard.json"
    of = find_config(data).read_text("utf-8")
    found: dict[str, Rows] = {}
    if file.is_file() and (before := json.loads(file.read_text("utf-8")))["of"] == of:
        found = before["scores"]
    failed = {}
    for number, ref in enumerate(refs, 1):
        write_line(f"model {number} of {len(refs)}: {ref}")
        try:
            found[ref] = score(ref, data=data)
        except (ConfigError, ZooError) as error:
            failed[ref] = str(error)
            continue
        out.mkdir(parents=True, exist_ok=True)
        write_text(file, json.dumps(to_json({"of": of, "scores": found}), indent=2))
        pictures = {}
        for title, picture in plot_protocols(found).items():
            pictures[title] = out / f"{title.partition(' ')[0].replace(':', '.')}.png"
            write_png(pictures[title], picture)
        title = f"Models on {data}"
        write_tables(
            out / "leaderboard",
            title,
            leaderboard_tables(found),
            leaderboard_warnings(found),
            pictures,
        )
    return found, failed


def plot_protocols(found: Mapping[str, Rows]) -> dict[str, Any]:
    """Return a picture for each protocol with figures per predicted frame, landmark or labels.

    Landmarks are in the order of their figures, as in the factorized paper's figure 2b. Of
    forecasts, the baselines of the first model are drawn, too.
    """
    lines: dict[tuple[str, str], dict[str, Points]] = {}
    for ref, rows in found.items():
        for row in rows:
            title = f"{row['protocol']} ({row['unit']})"
            for name, extra in {ref: row["extra"], **row.get("baseline_extra", {})}.items():
                for what, points in _points(extra).items():
                    own = lines.setdefault((title, what), {})
                    own.setdefault(name.replace("_", " ") if name != ref else ref, points)
    return {title: plot_curves(own, title, across=what) for (title, what), own in lines.items()}


def _points(extra: Mapping[str, float]) -> dict[str, Points]:
    """Return figures such as ``frame 3`` or ``labels 3`` by number, ``landmark 3`` by rank."""
    found: dict[str, dict[int, float]] = {"frame": {}, "labels": {}, "landmark": {}}
    for key, value in extra.items():
        what, _, number = key.partition(" ")
        if what in found and number.isdecimal():
            found[what][int(number)] = value
    points = {what: sorted(own.items()) for what, own in found.items() if own}
    if "landmark" in points:
        points["landmark"] = list(enumerate(sorted(found["landmark"].values()), 1))
    return points


def leaderboard_tables(found: Mapping[str, Rows]) -> dict[str, Table]:
    """Return a table for each protocol, the best model first."""
    own: dict[str, list[tuple[str, dict[str, Any]]]] = {}
    for ref, rows in found.items():
        for row in rows:
            own.setdefault(f"{row['protocol']} ({row['unit']})", []).append((ref, row))
    return {title: ranking_table(rows) for title, rows in own.items()}


def leaderboard_warnings(found: Mapping[str, Rows]) -> list[str]:
    """Return what was known before of the test, and which models saw other frames."""
    lines = [f"{ref}: {text}" for ref, rows in found.items() for text in _warnings(rows)]
    digests: dict[str, str] = {}
    for ref, rows in found.items():
        for row in rows:
            if digests.setdefault(row["protocol"], row["of"]["digest"]) != row["of"]["digest"]:
                lines.append(f"{ref}: {row['protocol']} was scored on other frames or sources")
    return lines


def _warnings(rows: Rows) -> list[str]:
    return list(dict.fromkeys(text for row in rows for text in row.get("warnings", ())))
