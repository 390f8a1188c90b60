"""Predict the frames that follow a clip.

The result shows the frames that the model has seen, in a grey border, then
those that it predicts, in a red one.
"""

from __future__ import annotations

import argparse
from typing import Any

from zoo.cli.output import DEVICE, REF, CommandResult, notice


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument("ref", metavar="REF", help=REF)
    parser.add_argument("clip", metavar="CLIP", help="video, GIF or folder of images")
    parser.add_argument("--out", required=True, metavar="FILE", help=".mp4 or .gif")
    parser.add_argument("--frames", type=int, default=10, metavar="N", help="to predict (10)")
    parser.add_argument("--device", **DEVICE)


def run(device: str | None = None, **options: Any) -> CommandResult:
    """Answer the command."""
    notice("importing torch ...", passing=True)
    from registry.runtime.device import use_device
    from zoo.inference.animate import forecast

    with use_device(device):
        seen = forecast(**options)
    out, frames = options["out"], options["frames"]
    line = f"{out}: {seen} frames seen, {frames} predicted"
    return CommandResult({"out": out, "seen": seen, "predicted": frames}, [line])
