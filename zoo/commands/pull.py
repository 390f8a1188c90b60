"""Download and verify an entry; install or remove its weights.

With --install, any package (hf:owner/name, or a folder) becomes the weights of
an entry on this machine, so that its name loads them. They must fit the
entry's architecture. `pull NAME --uninstall` removes them.
"""

from __future__ import annotations

import argparse
from typing import Any

from zoo.cli.output import (
    NAMESPACE_OPTION,
    REF_HELP,
    CommandResult,
    UsageError,
    format_size,
    format_table,
)


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    parser.add_argument("ref", metavar="REF", help=REF_HELP)
    parser.add_argument("--revision", help="branch, tag or commit")
    parser.add_argument("--dest", metavar="DIR", help="also copy the package to this folder")
    parser.add_argument("--dry-run", action="store_true", help="only show what would be fetched")
    parser.add_argument("--force", action="store_true", help="fetch again even if cached")
    text = "use the cache only"
    parser.add_argument("--offline", action="store_true", default=None, help=text)
    parser.add_argument("--namespace", **NAMESPACE_OPTION)
    group = parser.add_mutually_exclusive_group()
    text = "install it as the weights of this entry; default: the entry that it is named after"
    group.add_argument("--install", nargs="?", const=True, default=False, metavar="NAME", help=text)
    text = "remove the weights installed under the name REF"
    group.add_argument("--uninstall", action="store_true", help=text)


def run(ref: str, dry_run: bool, uninstall: bool = False, **options: Any) -> CommandResult:
    """Run the command."""
    from zoo.models import installed
    from zoo.models.pull import pull

    if uninstall:
        if options.get("dest") or options.get("revision"):
            raise UsageError("--uninstall takes neither --dest nor --revision. Leave them out.")
        root = installed.uninstall(ref, dry_run=dry_run)
        line = f"{root} would be removed" if dry_run else f"{root} was removed"
        return CommandResult({"path": root, "removed": not dry_run}, [line])
    result = pull(ref, dry_run=dry_run, **options)
    sizes = result.files | {f"backbone {file}": size for file, size in result.backbones.items()}
    lines = format_table([(file, format_size(size)) for file, size in sizes.items()])
    total = format_size(sum(sizes.values()))
    if dry_run:
        commit = f", commit {result.commit}" if result.commit else ""
        return CommandResult(result, [*lines, f"{total}{commit}; nothing was fetched"])
    lines.append(f"{total} checked: {result.path}")
    if result.backbones and options.get("dest"):
        lines.append("the backbone is in the Hub cache, not in that folder")
    if result.installed:
        lines.append(installed.installed_message(result.installed))
    return CommandResult(result, lines)
