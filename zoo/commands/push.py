"""Publish a package on the Hub as one commit."""

from __future__ import annotations

import argparse
from typing import Any

from zoo.cli.output import CommandResult, format_size, format_table, notice


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    parser.add_argument("folder", metavar="DIR", help="the package")
    parser.add_argument("repo", metavar="OWNER/NAME", help="Hub repository; created if missing")
    visibility = parser.add_mutually_exclusive_group()
    text = "keep the repository private (default for a new one)"
    visibility.add_argument("--private", action="store_true", default=None, help=text)
    text = "make the repository visible to everyone"
    visibility.add_argument(
        "--public", action="store_false", dest="private", default=None, help=text
    )
    parser.add_argument("--tag", help="tag the commit")
    parser.add_argument("--branch", help="commit to this branch instead of main")
    parser.add_argument(
        "--pr", action="store_true", dest="create_pr", help="open a pull request instead"
    )
    parser.add_argument("--message", help="summary line of the commit")
    parser.add_argument("--dry-run", action="store_true", help="only show what would be sent")


def run(folder: str, repo: str, dry_run: bool, **options: Any) -> CommandResult:
    """Run the command."""
    from zoo.hub.upload import push

    repo_id = repo.removeprefix("hf:")
    result = push(folder, repo_id, dry_run=dry_run, announce=notice, **options)
    lines = format_table([(file, format_size(size)) for file, size in result.files.items()])
    action = "would be published" if dry_run else "published"
    state = action if result.changed else "already up to date; nothing to send"
    return CommandResult(result, [*lines, f"{result.url} ({result.visibility}): {state}"])
