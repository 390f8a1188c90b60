"""Render every image in the pose of every other one.

The result is a grid: the poses above, the appearances on the left. For a whole
video in another image's appearance: keypoint-zoo animate.
Models that find their subject, and the configs named *_warp, *_subject or
*_clip, render each image at its size; only they take --box.
"""

from typing import Any

from zoo.cli.output import CommandResult, add_shared, notice
from zoo.cli.parser import Parser


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    add_shared(parser, "ref")
    parser.add("IMAGE ...", "each is drawn in the pose of every other", dest="images")
    parser.add("--out FILE", "the grid, .png", required=True)
    add_shared(parser, "--box", "--crop", "--subject", "--device")


def run(ref: str, out: str, device: str | None = None, **options: Any) -> CommandResult:
    """Run the command."""
    notice("importing torch ...", passing=True)
    from registry.runtime.device import use_device
    from registry.wording import format_count
    from zoo.drawing.swap import swap

    with use_device(device):
        count = swap(ref, out=out, **options).about["pictures"]
    return CommandResult(
        {"out": out, "pictures": count},
        [f"{out}: {format_count(count, 'image')} in {format_count(count, 'pose')}"],
    )
