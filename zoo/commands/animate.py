"""Animate an image with the motion of a video.

Both are resized like the model's training data. The image keeps its shape and
place, and moves relative to a reference frame of the driving video. That is the
first one, unless another is clearly closer to the image's pose. After a cut, a
new one is chosen. --absolute copies the driving poses. The result keeps the
image's aspect ratio and the driving video's timing; an .mp4 also keeps its
sound.

factorized-people instead finds a person in both, and turns the image's bones as
the video's turn, at the image's size. A result of predict can take the place of
the video. --box and --driving-box choose among several people.
A model of faces or cats finds a head in both, and moves only that.

flow-portraits animates a face and needs no training. --box and --driving-box
choose among several faces. It and the models of the configs named *_warp or
*_subject move the image's own pixels, and render at its size. They take --box,
and some of them --layer. A model that has learned from crops gets them, of
faces too. The result says in its metadata that it is synthetic. Animate people
only with their consent.
"""

from pathlib import Path
from typing import Any

from zoo.cli.output import SHARED_ARGUMENTS, CommandResult, add_shared, notice
from zoo.cli.parser import Parser
from zoo.errors import OK, PARTIAL


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    add_shared(parser, "ref")
    parser.add("SOURCE_IMAGE", "the image to animate", dest="source", type=Path)
    parser.add(
        "DRIVING_VIDEO",
        "video, GIF or folder of images; for people, also a result of predict",
        dest="driving",
        type=Path,
    )
    parser.add(
        "--out FILE", ".mp4 or .gif; .webm and .mov keep transparency", required=True, type=Path
    )
    mode = parser.add_mutually_exclusive_group()
    parser.add("--absolute", "copy the driving poses", group=mode)
    parser.add(
        "--best-frame", "take the closest frame even if the first is nearly as close", group=mode
    )
    parser.add("--reference-frame N", "relative to this frame, counted from 0", type=int)
    parser.add("--side-by-side", "show image | driving frame | result")
    parser.add(
        "--adapt-scale", "scale the motion if the image's landmarks spread wider than the video's"
    )
    add_shared(parser, "--batch-size", default=8)
    add_shared(parser, "--crop", "--finder", "--subject", "--box")
    driving_box: dict[str, Any] = {"help": "follow the face or person in this part of the video"}
    parser.add_argument("--driving-box", **SHARED_ARGUMENTS["--box"] | driving_box)
    parser.add("--face-model REF", "crop both faces with this portrait model's face finder")
    layers = (*SHARED_ARGUMENTS["--layer"]["choices"], "subject")
    text = "what to write, of a model with layers: %(choices)s; default: render"
    add_shared(parser, "--layer", metavar="LAYER", choices=layers, help=text)
    add_shared(parser, "--device", "--precision")


def run(ref: str, device: str | None = None, **options: Any) -> CommandResult:
    """Run the command."""
    notice("importing torch ...", passing=True)
    from registry.runtime.device import use_device
    from registry.wording import format_count
    from zoo.drawing.animate import animate
    from zoo.drawing.animation_frames import AnimationResult

    source, driving = Path(options["source"]), Path(options["driving"])
    try:
        with use_device(device):
            result = animate(ref, **options)
    except KeyboardInterrupt:
        out = options["out"]
        raise KeyboardInterrupt(f"interrupted; {out} was not written") from None
    assert isinstance(result, AnimationResult)
    is_portrait = result.lost_frames is not None
    lines = [f"{result.out}: {format_count(result.frames, 'frame')}"]
    if result.best_frame is not None:
        lines.append(f"{driving}: frame {result.best_frame} is closest to {source}")
    elif (result.reference_frame or is_portrait) and options.get("reference_frame") is None:
        lines.append(
            f"{driving}: the motion is relative to frame {result.reference_frame}; "
            "--reference-frame names another"
        )
    if is_portrait:
        lines.append(
            f"{driving}: {result.lost_frames} of {result.frames} frames could not be followed, and "
            f"the head was held back in {result.limited_frames}"
        )
    return CommandResult(result, lines, PARTIAL if result.frames < result.stated else OK)
