"""Draw every picture in the pose of every other one.

The result is a table: the poses above, the appearances on the left. For a whole
video in another picture's appearance: keypoint-zoo animate --absolute.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence

from zoo.cli.output import DEVICE, REF, CommandResult, notice


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument("ref", metavar="REF", help=REF)
    parser.add_argument("pictures", nargs="+", metavar="PICTURE")
    parser.add_argument("--out", required=True, metavar="FILE", help="the table, .png")
    parser.add_argument("--device", **DEVICE)


def run(ref: str, pictures: Sequence[str], out: str, device: str | None = None) -> CommandResult:
    """Answer the command."""
    notice("importing torch ...", passing=True)
    from registry.runtime.device import use_device
    from zoo.inference.edit_pose import swap

    with use_device(device):
        count = swap(ref, pictures, out)
    return CommandResult(
        {"out": out, "pictures": count}, [f"{out}: {count} pictures in {count} poses"]
    )
