"""Write a page about a model: scores, pictures, what to change.

The page needs no other file. Landmarks that are of no use, and simple methods
that do as well, are told in plain words.
"""

from __future__ import annotations

import argparse

from zoo.cli.output import DEVICE, REF, CommandResult, notice


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument("ref", metavar="REF", help=REF)
    parser.add_argument("--out", metavar="FILE", help="the page (report.html in a run's folder)")
    parser.add_argument("--device", **DEVICE)


def run(ref: str, out: str | None, device: str | None = None) -> CommandResult:
    """Answer the command."""
    notice("importing torch ...", passing=True)
    from registry.runtime.device import use_device
    from zoo.experiments.html_report import report

    with use_device(device):
        file, said = report(ref, out)
    return CommandResult(
        {"out": file, "remarks": said}, [str(file), *(f"  {line}" for line in said)]
    )
