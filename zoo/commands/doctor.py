"""Find what is broken or left over in the zoo, cache or a folder."""

from __future__ import annotations

import argparse

from zoo.cli.output import CommandResult
from zoo.errors import FAILED, OK


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    text = "also search this folder for temporary files of killed commands"
    parser.add_argument("folder", metavar="DIR", nargs="?", help=text)
    parser.add_argument("--fix", action="store_true", help="remove the leftover files")


def run(folder: str | None, fix: bool) -> CommandResult:
    """Run the command."""
    from zoo.models.doctor import doctor

    findings = doctor(folder, fix=fix)
    remaining = doctor(folder) if fix and findings else findings
    lines = [line if line in remaining else f"{line} (removed)" for line in findings]
    document = {"findings": findings, "left": remaining}
    return CommandResult(
        document, lines or ["nothing is broken or left over"], FAILED if remaining else OK
    )
