"""A paper's table with the scores of our runs, as ``compare.json`` holds it and as it is shown.

It has its ``name``, ``is_rehearsal``, ``notes``, and ``rows``. A row is one score of one method:

- ``title``, ``method`` and ``column`` are as the paper prints them.
- ``published`` is the printed figure; None if there is none that compares with our score.
- ``config`` trains it, with its options; it is empty if the library has none.
- ``values`` has our score of each seed, in ``unit``, by the config's ``protocol``.
- ``remark`` says why one of the two is missing.
"""

from collections.abc import Mapping
from typing import Any

from zoo.formatting import format_mean_and_range
from zoo.reports.html_pages import Table


def lay_out_table(table: Mapping[str, Any]) -> dict[str, Table]:
    """Return the cells of each part of a table by its title, without empty columns."""
    parts: dict[str, list[dict[str, str]]] = {}
    for row in table["rows"]:
        cells = {
            "method": row["method"],
            "column": row["column"],
            "published": row["published"] or "",
            "rehearsed" if table["is_rehearsal"] else "here": format_mean_and_range(row["values"]),
            "seeds": str(len(row["values"]) or ""),
            "unit": row["unit"],
            "protocol": row["protocol"],
            "remark": row["remark"],
        }
        parts.setdefault(row["title"], []).append(cells)
    tables = {}
    for title, rows in parts.items():
        header = [name for name in rows[0] if any(row[name] for row in rows)]
        if len({row["column"] for row in rows} - {""}) == 1:  # the title names it
            header.remove("column")
        tables[title] = [header, *([row[name] for name in header] for row in rows)]
    return tables
