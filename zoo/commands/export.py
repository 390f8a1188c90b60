"""Write a model to a file that works without this library.

The file holds the network that finds the landmarks. For a model from fit, it
takes square crops around one animal: the detector of animals is left out.
"""

from pathlib import Path
from typing import Any

from zoo.cli.output import CommandResult, add_shared
from zoo.cli.parser import Parser


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    add_shared(parser, "ref")
    parser.add("--format", "file format", required=True, choices=("onnx", "torch_export"))
    parser.add("--out FILE", "the file to write: .onnx or .pt2", required=True)
    parser.add(
        "--part",
        "detector (default) finds the landmarks of an image; renderer draws images",
        choices=("detector", "renderer"),
        default="detector",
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
