"""Render every image in the pose of every other one.

The result is a grid: the poses above, the appearances on the left. For a whole
video in another image's appearance: keypoint-zoo animate --absolute.
factorized-people and the configs named *_warp, *_subject or *_clip render each
image at its size; only they take --box.
"""

import argparse
from collections.abc import Sequence

from zoo.cli.output import (
    BOX_OPTION,
    CROP_OPTION,
    DEVICE_OPTION,
    REF_HELP,
    SUBJECT_OPTION,
    CommandResult,
    notice,
)


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    parser.add_argument("ref", metavar="REF", help=REF_HELP)
    parser.add_argument(
        "images", nargs="+", metavar="IMAGE", help="each is drawn in the pose of every other"
    )
    parser.add_argument("--out", required=True, metavar="FILE", help="the grid, .png")
    parser.add_argument("--box", **BOX_OPTION)
    parser.add_argument("--crop", **CROP_OPTION)
    parser.add_argument("--subject", **SUBJECT_OPTION)
    parser.add_argument("--device", **DEVICE_OPTION)


def run(
    ref: str,
    images: Sequence[str],
    out: str,
    device: str | None = None,
    box: Sequence[int] | None = None,
    crop: bool | None = None,
    subject: str | None = None,
) -> CommandResult:
    """Run the command."""
    notice("importing torch ...", passing=True)
    from registry.runtime.device import use_device
    from registry.wording import format_count
    from zoo.rendering.swap import swap

    with use_device(device):
        count = swap(ref, images, out, box=box, crop=crop, subject=subject)
    return CommandResult(
        {"out": out, "pictures": count},
        [f"{out}: {format_count(count, 'image')} in {format_count(count, 'pose')}"],
    )
