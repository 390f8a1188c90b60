"""List the entries of the zoo; patterns and filters select some.

Those with weights come first. The others are configs of papers, to be trained.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import Any

from zoo.cli.output import NAMESPACE_OPTION, CommandResult, format_score, format_table, notice


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    parser.add_argument(
        "pattern", nargs="*", metavar="PATTERN", help="glob pattern of names, such as 'fomm-*'"
    )
    for name in ("exclude", "task", "dataset", "license", "architecture"):
        subject = "names to leave out" if name == "exclude" else f"the {name}"
        text = f"a pattern of {subject}; may be repeated"
        parser.add_argument(f"--{name}", action="append", metavar="PATTERN", help=text)
    parser.add_argument("--metric", help="only entries with such a result: 'regression<=5'")
    text = "search the Hub instead of the index"
    parser.add_argument(
        "--hub", action="store_const", dest="source", const="hub", default="index", help=text
    )
    text = "only entries that load without network"
    parser.add_argument("--cached", action="store_true", default=None, help=text)
    parser.add_argument("--namespace", **NAMESPACE_OPTION)


def run(pattern: Sequence[str], exclude: Sequence[str] | None, **filters: Any) -> CommandResult:
    """Run the command."""
    from zoo.models.installed import hub_namespace
    from zoo.models.listing import list_entries

    entries = list_entries(pattern or "*", exclude=exclude or (), **filters)
    if not entries:
        notice("no entry matches")
        return CommandResult([], ())
    origin = "origin" if any(entry.origin for entry in entries) else ""
    header = ("name", "task", "dataset", "weights", "licence", "result", origin)
    rows: list[Sequence[str]] = [header]
    for entry in sorted(entries, key=lambda entry: entry.weights == "none"):
        headline = [f"{row['protocol']} {format_score(row)}" for row in entry.results[:1]]
        cells = (entry.name, entry.task, entry.dataset, entry.weights, entry.license or "")
        rows.append((*cells, *(headline or [""]), entry.origin))
    namespace = hub_namespace(filters.get("namespace"))
    if namespace and any(entry.weights == "none" for entry in entries):
        notice(f"{namespace} may have more weights: keypoint-zoo list --hub '{namespace}/*'")
    return CommandResult(entries, format_table(rows))
