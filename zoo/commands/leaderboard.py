"""Score several models on the same data, the best first.

DATA is a config, whose test data and metrics are used for all; --out gets the
tables as a page, as Markdown and as JSON. Models already in it are kept:
name only those to add, or to score again.
"""

from collections.abc import Sequence
from pathlib import Path

from zoo.cli.output import REF_HELP, CommandResult, add_out_folder, format_table, notice
from zoo.cli.parser import Parser


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("DATA", "a config (a file or a name)")
    parser.add("REF ...", REF_HELP, dest="refs")
    add_out_folder(parser, "work_dirs/leaderboard")


def run(data: str, refs: Sequence[str], out: str) -> CommandResult:
    """Run the command."""
    notice("importing torch ...", passing=True)
    from zoo.reports.leaderboard import leaderboard, leaderboard_tables, leaderboard_warnings

    scores, failed = leaderboard(data, refs, Path(out))
    lines = []
    for title, rows in leaderboard_tables(scores).items():
        lines += [title, *format_table(rows), ""]
    lines += [
        *leaderboard_warnings(scores),
        *(f"{ref} has no score: {reason}" for ref, reason in failed.items()),
    ]
    if scores:
        lines.append(f"{out}/leaderboard.html: the same as a page")
    return CommandResult({"scores": scores, "failed": failed}, lines, int(bool(failed)))
