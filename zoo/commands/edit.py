"""Drag an image's landmarks in your browser and see the result.

Give images, folders of images or a video. Without a browser, move landmarks
by pixels of one image and write the result:

  keypoint-zoo edit factorized-puppets me.png --move 3:10,-4 --out moved.png

The start of several names moves them together: --move lower_lip:0,12.

--layer all shows the image, its landmarks, heatmaps, part maps, mask,
foreground, background and render side by side. Models that find their subject,
and the configs named *_warp, *_subject or *_clip, render at the image's size;
only they take --box, which chooses among several heads.
"""

import re
from collections.abc import Sequence
from typing import Any

from zoo.cli.output import (
    SHARED_ARGUMENTS,
    CommandResult,
    UsageError,
    add_shared,
    notice,
    refuse_options,
)
from zoo.cli.parser import Parser


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    add_shared(parser, "ref")
    parser.add("INPUT ...", "image, folder or video", dest="inputs")
    parser.add(
        "--move K:X,Y ...", "landmark K, a number or a name, to the right by X and down by Y pixels"
    )
    parser.add("--out FILE", "the reconstructed image, .png")
    add_shared(parser, "--port", "--no-browser", "--box", "--crop", "--subject")
    layers = (*SHARED_ARGUMENTS["--layer"]["choices"], "subject", "all")
    text = "what to write, of a model with layers: %(choices)s; default: render"
    add_shared(parser, "--layer", metavar="LAYER", choices=layers, help=text)
    add_shared(parser, "--device")


def run(
    ref: str,
    inputs: Sequence[str],
    move: Sequence[str],
    out: str | None,
    port: int,
    no_browser: bool,
    device: str | None = None,
    layer: str = "render",
    **framing: Any,
) -> CommandResult:
    """Run the command."""
    number = r"-?\d+(?:\.\d+)?"
    matches = [re.fullmatch(rf"([^:]+):({number}),({number})", text) for text in move]
    if None in matches:
        raise UsageError(f"--move {move[matches.index(None)]}: write 3:10,-4, for example.")
    if out is not None and len(inputs) > 1:
        raise UsageError("--out takes one image. Leave it out to open the page.")
    if move and out is None:
        raise UsageError("--move needs --out, the file of the reconstructed image.")
    if out is not None:
        refuse_options("--out opens no page", port=port or None, no_browser=no_browser)
    if layer != "render" and out is None:
        raise UsageError("--layer needs --out. The page has its own choice of layers.")
    notice("importing torch ...", passing=True)
    from registry.findings import collect_findings
    from registry.limits import MAX_EDITED_FRAMES
    from registry.runtime.device import use_device
    from zoo.cli.web_server import create_server, run_server
    from zoo.drawing.edit import edit
    from zoo.drawing.edit_page import PAGE, EditPage
    from zoo.drawing.edit_pose import Editor

    if out is None:
        with use_device(device), collect_findings() as findings:
            editor = Editor(ref, inputs, **framing)
        if len(editor.frames) == MAX_EDITED_FRAMES:
            notice(f"the page shows only the first {MAX_EDITED_FRAMES} frames.")
        warnings = [finding for finding in findings if finding.severity == "warning"]
        server = create_server(PAGE, EditPage(editor, warnings).handle_request, port)
        run_server(server, browser=not no_browser)
        return CommandResult({"frames": len(editor.frames)}, [])
    moves: dict[Any, Sequence[float]] = {
        int(m[1]) if m[1].isdecimal() else m[1]: (float(m[2]), float(m[3])) for m in matches if m
    }
    with use_device(device):
        about = edit(ref, inputs[0], moves, out, layer=layer, **framing).about
    landmarks = about["landmarks"].tolist()
    lines = [f"{k}: {x:.1f}, {y:.1f}" for k, (x, y) in enumerate(landmarks)]
    if about["names"]:
        lines = [f"{line}  {name}" for line, name in zip(lines, about["names"])]
    heading = f"landmarks{' after the moves' if moves else ''}, in pixels (number: x, y)"
    return CommandResult({"out": out, "landmarks": landmarks}, [out, heading, *lines])
