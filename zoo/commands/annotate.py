"""Place keypoints on frames of a prepared set, in your browser.

  keypoint-zoo annotate data/mouse --points nose,left_ear,right_ear,tail

The page proposes frames that differ. What you place is written after every
click to DATA/points.csv, in DeepLabCut's layout and in pixels of the recording.
Near a frame that has points, those of the others are guessed; with --model, by
a model that `keypoint-zoo name` made. A model without names shows the landmarks
that it has discovered, to click on. Nothing leaves this machine. Press Ctrl-C
when you have finished.
"""

from __future__ import annotations

import argparse

from zoo.cli.output import DEVICE, CommandResult


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument("data", metavar="DATA", help="set made by `keypoint-zoo prepare`")
    parser.add_argument(
        "--points",
        default="",
        metavar="A,B,...",
        help="their names; not needed if some are already placed",
    )
    parser.add_argument(
        "--labels",
        metavar="FILE",
        help="start from these: DeepLabCut, SLEAP, COCO or CSV; frames that have points keep them",
    )
    parser.add_argument("--model", metavar="REF", help="show what it finds; see above")
    parser.add_argument("--frames", type=int, default=10, metavar="N", help="to propose (10)")
    parser.add_argument("--port", type=int, default=0, help="of the page; default: any free one")
    parser.add_argument("--no-browser", action="store_true", help="only print its address")
    parser.add_argument("--device", **DEVICE)


def run(
    data: str,
    points: str,
    labels: str | None,
    model: str | None,
    frames: int,
    port: int,
    no_browser: bool,
    device: str | None = None,
) -> CommandResult:
    """Answer the command."""
    from registry.runtime.device import use_device
    from zoo.cli.web_server import create_server, run_server
    from zoo.fewshot.annotate import PAGE, AnnotationSession

    names = [name.strip() for name in points.split(",") if name.strip()]
    with use_device(device):
        sheet = AnnotationSession(data, names, frames, model, labels)
    run_server(create_server(PAGE, sheet.answer, port), browser=not no_browser)
    count = len(sheet.points)
    lines = [f"{sheet.file}: {count} frames have points", f"next: keypoint-zoo name {data}"]
    return CommandResult({"file": sheet.file, "frames": count, "points": sheet.names}, lines)
