"""Score several models on the same data, the best first.

DATA is a config, whose test data and metrics are used for all; --out gets the
tables as a page, as Markdown and as JSON. Models that are already there stay:
name only those to add, or to score again.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from pathlib import Path

from zoo.cli.output import REF, CommandResult, format_table, notice


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument("data", metavar="DATA", help="a config (a file or a name)")
    parser.add_argument("refs", nargs="+", metavar="REF", help=REF)
    parser.add_argument(
        "--out", metavar="DIR", default="work_dirs/leaderboard", help="(%(default)s)"
    )


def run(data: str, refs: Sequence[str], out: str) -> CommandResult:
    """Answer the command."""
    notice("importing torch ...", passing=True)
    from zoo.experiments.leaderboard import leaderboard, leaderboard_tables, leaderboard_warnings

    found, failed = leaderboard(data, refs, Path(out))
    lines = []
    for title, rows in leaderboard_tables(found).items():
        lines += [title, *format_table(rows), ""]
    lines += [
        *leaderboard_warnings(found),
        *(f"{ref} has no score: {why}" for ref, why in failed.items()),
    ]
    if found:
        lines.append(f"{out}/leaderboard.html: the same as a page")
    return CommandResult({"scores": found, "failed": failed}, lines, int(bool(failed)))
