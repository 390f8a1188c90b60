"""Predict the frames that follow a clip.

The result shows the frames that the model has seen, in a grey border, then
those that it predicts, in a red one. forecast-people, and models of the configs
named *_warp or *_subject, move the last frame's own pixels, and render at its
size. So does fomm-faces-flow, which finds a face and needs only one picture.
Only they take --box.
"""

from typing import Any

from zoo.cli.output import CommandResult, add_shared, notice
from zoo.cli.parser import Parser


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    add_shared(parser, "ref")
    parser.add("CLIP", "video, GIF, folder of images or one image")
    parser.add("--out FILE", ".mp4 or .gif; with --layer all, .png", required=True)
    parser.add("--frames N", "to predict (10)", type=int, default=10)
    parser.add(
        "--fps FPS", "frames per second of the clip; default: by its timestamps, or 25", type=float
    )
    parser.add("--condition VALUE", "a class such as an action, or numbers, if the model takes one")
    add_shared(parser, "--box")
    parser.add("--no-border", "draw no borders", dest="border", action="store_false")
    text = "all: one picture, with the landmarks, mask and foreground in rows"
    add_shared(parser, "--layer", choices=("render", "all"), help=text)
    add_shared(parser, "--device")


def run(ref: str, device: str | None = None, **options: Any) -> CommandResult:
    """Run the command."""
    notice("importing torch ...", passing=True)
    from registry.runtime.device import use_device
    from registry.wording import format_count
    from zoo.drawing.forecast import ForecastResult, forecast

    with use_device(device):
        result = forecast(ref, **options)
    assert isinstance(result, ForecastResult)
    line = f"{result.out}: {format_count(result.seen, 'frame')} seen, {result.predicted} predicted"
    return CommandResult(result, [line])
