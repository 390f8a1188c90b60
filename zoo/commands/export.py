"""Write a model to a file that works without this library.

The file holds the network that finds the landmarks. For a model from fit, it
takes square crops around one animal: the detector of animals is left out.
"""

import argparse
from pathlib import Path
from typing import Any

from zoo.cli.output import CommandResult, add_shared


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    add_shared(parser, "ref")
    parser.add_argument(
        "--format", required=True, choices=("onnx", "torch_export"), help="file format"
    )
    parser.add_argument(
        "--out", required=True, metavar="FILE", help="the file to write: .onnx or .pt2"
    )
    parser.add_argument(
        "--part",
        choices=("detector", "renderer"),
        default="detector",
        help="detector (default) finds the landmarks of an image; renderer draws images",
    )


def run(ref: str, out: str, format: Any, part: Any) -> CommandResult:
    """Run the command."""
    from registry.io.folders import check_output
    from zoo.models.export import export

    check_output(Path(out), None, [ref])
    exported = export(ref, out, format, part=part)
    differences = ", ".join(f"{name} {value:.2g}" for name, value in exported.differences.items())
    line = f"{exported.path}: {', '.join(exported.inputs)} -> {', '.join(exported.outputs)}"
    line += "; each image is a crop around one subject" * exported.takes_crops
    return CommandResult(exported, [line, f"maximum difference from the model: {differences}"])
