"""Download an entry and check it; install or remove weights under a name.

With --install, any package (hf:owner/name, or a folder) becomes the weights of
an entry on this machine, so that its name loads them. They must fit the
entry's architecture. `pull NAME --uninstall` removes them.
"""

from __future__ import annotations

import argparse
from typing import Any

from zoo.cli.output import REF, CommandResult, UsageError, format_size, format_table


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument("ref", metavar="REF", help=REF)
    parser.add_argument("--revision", help="branch, tag or commit")
    parser.add_argument("--dest", metavar="DIR", help="copy it there")
    parser.add_argument("--dry-run", action="store_true", help="only show what would be fetched")
    parser.add_argument("--force", action="store_true", help="fetch again even if cached")
    text = "use the cache only"
    parser.add_argument("--offline", action="store_true", default=None, help=text)
    text = "Hub user or organisation with weights for entries; default: KEYPOINT_ZOO_NAMESPACE"
    parser.add_argument("--namespace", metavar="OWNER", help=text)
    group = parser.add_mutually_exclusive_group()
    text = "install it as the weights of this entry; default: the entry that it is named after"
    group.add_argument("--install", nargs="?", const=True, default=False, metavar="NAME", help=text)
    text = "remove the weights installed under the name REF"
    group.add_argument("--uninstall", action="store_true", help=text)


def run(ref: str, dry_run: bool, uninstall: bool = False, **options: Any) -> CommandResult:
    """Answer the command."""
    from zoo.models import installed
    from zoo.models.locate import pull

    if uninstall:
        if options.get("dest") or options.get("revision"):
            raise UsageError("--uninstall takes neither --dest nor --revision. Leave them out.")
        root = installed.uninstall(ref, dry_run=dry_run)
        line = f"{root} would be removed" if dry_run else f"{root} was removed"
        return CommandResult({"path": root, "removed": not dry_run}, [line])
    found = pull(ref, dry_run=dry_run, **options)
    lines = format_table([(file, format_size(size)) for file, size in found.files.items()])
    total = format_size(sum(found.files.values()))
    if dry_run:
        commit = f", commit {found.commit}" if found.commit else ""
        return CommandResult(found, [*lines, f"{total}{commit}; nothing was fetched"])
    lines.append(f"{total} checked: {found.path}")
    if found.installed:
        lines.append(installed.confirmation(found.installed))
    return CommandResult(found, lines)
