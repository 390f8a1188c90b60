"""Generate a package's card; nothing is sent."""

from __future__ import annotations

import argparse
from typing import Any

from zoo.cli.output import CommandResult


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument("folder", metavar="DIR", help="the package")
    parser.add_argument(
        "--write", action="store_true", help="write it into the package, keeping edited notes"
    )


def run(folder: str, write: bool) -> CommandResult:
    """Answer the command."""
    from zoo.models import model_card
    from zoo.package import reader as package_reader
    from zoo.package import schema
    from zoo.package.writer import write_package

    found = package_reader.open_package(
        folder.removeprefix("dir:"), weights=write, edited="README.md"
    )
    old = (found.root / "README.md").read_text("utf-8", "replace")
    text = model_card.render_card(
        found.config,
        found.evaluation,
        license=schema.get_license(old) or "",
        repo_id=model_card.get_repo_id(old),
        human=model_card.get_user_notes(old),
        pictures=sorted(file for file in found.manifest["files"] if file.startswith("assets/")),
        folder=found.root,
    )
    if write:
        files: dict[str, Any] = {path: found.root / path for path in found.manifest["files"]}
        write_package(found.root, {**files, "README.md": text.encode()}, overwrite=True)
    return CommandResult({"card": text}, text.splitlines())
