"""Download and verify an entry; install or remove its weights.

If an entry has no weights here, but its authors offer a checkpoint at a direct
address, that file is downloaded, converted and installed. No code in it is run.

With --install, any package (hf:owner/name, or a folder) becomes the weights of
an entry on this machine, so that its name loads them. They must fit the
entry's architecture. `pull NAME --uninstall` removes them.
"""

from __future__ import annotations

import argparse
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

from zoo.catalog import index
from zoo.catalog.entry import Entry
from zoo.catalog.missing_weights import describe_terms, pull_command
from zoo.cli.output import (
    NAMESPACE_OPTION,
    REF_HELP,
    CommandResult,
    format_size,
    format_table,
    refuse_options,
)
from zoo.errors import NoWeightsError, UnknownEntryError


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
    from zoo.models.installed import installer
    from zoo.models.pull import PullResult, pull

    if uninstall:
        refuse_options("--uninstall fetches nothing", **options)
        root = installer.uninstall(ref, dry_run=dry_run)
        line = f"{root} would be removed" if dry_run else f"{root} was removed"
        return CommandResult({"path": root, "removed": not dry_run}, [line])
    try:
        result = pull(ref, dry_run=dry_run, **options)
    except (NoWeightsError, UnknownEntryError):  # a dry run says the latter of a namespace
        entry = index.find_entry(ref) if index.is_known(ref) else None
        if entry is None or not _takes_official(entry, options):
            raise
        if dry_run:
            url = entry.checkpoint["url"]
            lines = [describe_terms(entry), f"{url} would be installed; nothing was fetched"]
            return CommandResult({**asdict(PullResult(None, None, None, {})), "url": url}, lines)
        _install_official(entry, options)
        result = replace(pull(entry.name, dest=options.get("dest")), installed=entry.name)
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
        lines.append(installer.installed_message(result.installed))
    return CommandResult(result, lines)


def _takes_official(entry: Entry, options: dict[str, Any]) -> bool:
    """Return whether the authors' checkpoint can be downloaded, and is what was asked for."""
    is_same_name = options.get("install", False) in (False, True, entry.name)
    is_available = entry.weights == "none" and bool(pull_command(entry))
    return is_available and is_same_name and not options.get("revision")


def _install_official(entry: Entry, options: dict[str, Any]) -> None:
    from zoo.convert import install_official
    from zoo.hub.download import is_offline
    from zoo.package.writer import check_destination

    if is_offline(options.get("offline")):
        raise NoWeightsError(
            f"No weights of '{entry.name}' are installed, and offline mode is on. To download "
            "those of its authors, leave out --offline, and unset HF_HUB_OFFLINE."
        )
    if options.get("dest"):
        check_destination(Path(options["dest"]).absolute(), overwrite=True)
    install_official(entry)
