"""The result tables of the papers, as printed, to show beside a model's own scores.

``paper_tables.json`` holds each table by name. ``columns`` maps a heading to the score that belongs
under it: a metric, or ``metric/activity`` for the mean of one activity; it is empty if the library
has no network for that score. A row has the method, the config that trains it with its options
(empty if there is none), and each column's printed text. ``incomparable`` says, by heading, why the
library's score of that name is not measured as the paper's was.
"""

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from registry.errors import ConfigError
from zoo.formatting import format_number
from zoo.reports.html_pages import Table

UNAVAILABLE = "unavailable"


def read_tables() -> dict[str, Any]:
    """Return ``paper_tables.json``."""
    file = Path(__file__).with_name("paper_tables.json")
    tables: dict[str, Any] = json.loads(file.read_text("utf-8"))
    return tables


def find_tables(name: str) -> dict[str, Any]:
    """Return the part of ``paper_tables.json`` that a name stands for.

    Args:
        name: ``keypointgan:4``, which has two parts; one of them, as in ``keypointgan:4:faces`` or
            ``factorized:1a``; or a paper.

    Raises:
        ConfigError: there is no such table.
    """
    query = name.replace(":", " ").split()
    all_tables = read_tables()
    tables = {}
    for key, table in all_tables.items():
        paper, number, *_ = words = key.split()
        if query and query in (words[: len(query)], [paper, number.rstrip("ab")]):
            tables[key] = table
    if not tables:
        names = (key.replace(" ", ":") for key in all_tables)
        raise ConfigError(f"there is no table '{name}'. Known: {', '.join(names)}.")
    return tables


def paper_tables(name: str, scores: Mapping[str, Sequence[Mapping[str, Any]]]) -> dict[str, Table]:
    """Return the tables of that name by title, with a row for each model.

    Args:
        name: as for :func:`find_tables`.
        scores: model -> its rows, from :func:`zoo.evaluation.evaluate.score`.

    Raises:
        ConfigError: there is no such table.
    """
    tables = {}
    for key, table in find_tables(name).items():
        columns = table["columns"]
        lines = [["method", *columns, "config"]]
        for method, config, *values in table["rows"]:
            lines.append([method, *values, config])
        for ref, rows in scores.items():
            model_scores = scores_by_column(rows)
            cells = (
                format_number(model_scores.get(column)) if column else UNAVAILABLE
                for column in columns.values()
            )
            lines.append([f"here: {ref}", *cells, ""])
        tables[f"{key}: {table['about']}"] = lines
    return tables


def scores_by_column(rows: Sequence[Mapping[str, Any]]) -> dict[str, float]:
    """Return the scores under the names that ``columns`` uses: ``direct``, ``direct/waiting``.

    A protocol of another config, ``imm_celeba:mafl``, counts as ``mafl`` if it is the only one.
    """
    metrics = [row["protocol"].rpartition(":")[2] for row in rows]
    counts, scores = Counter(metrics), {}
    for metric, row in zip(metrics, rows):
        column = metric if counts[metric] == 1 else row["protocol"]
        scores[column] = row["value"]
        means = row.get("activities", {})
        scores |= {f"{column}/{name.rstrip('_')}": mean for name, mean in means.items()}
    return scores
