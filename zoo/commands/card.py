"""Generate a package's model card, without uploading it."""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Any

from zoo.cli.output import CommandResult


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    parser.add_argument("folder", metavar="DIR", help="the package")
    parser.add_argument(
        "--write",
        action="store_true",
        help="write it into the package, keeping notes and added keys",
    )


def run(folder: str, write: bool) -> CommandResult:
    """Run the command."""
    from zoo.models.publishing.model_card.card import get_repo_id, render_card
    from zoo.package import reader as package_reader
    from zoo.package import schema
    from zoo.package.card_edits import get_user_notes, keep_custom_keys
    from zoo.package.clones import is_clone, write_card
    from zoo.package.writer import find_stale_folders, recover, write_package

    root = Path(folder.removeprefix("dir:"))
    if write and find_stale_folders(root.absolute()):  # else a backup might get the new card
        recover(root.absolute())
    links = False if write else None  # the Hub's cache is not ours to change
    package = package_reader.open_package(root, weights=write, links=links, edited="README.md")
    old_card = (package.root / "README.md").read_text("utf-8", "replace")
    text = render_card(
        package.config,
        package.evaluation,
        license=schema.get_license(old_card) or "",
        repo_id=get_repo_id(old_card),
        notes=get_user_notes(old_card),
        images=sorted(file for file in package.manifest["files"] if file.startswith("assets/")),
        folder=package.root,
    )
    text = keep_custom_keys(text, old_card)
    if write and is_clone(package.root):
        write_card(package, text.encode())
    elif write:
        files: dict[str, Any] = {path: package.root / path for path in package.manifest["files"]}
        write_package(package.root, {**files, "README.md": text.encode()}, overwrite=True)
    return CommandResult({"card": text}, text.splitlines())
