"""Turn an official checkpoint into a package, or install it.

`keypoint-zoo info NAME` says where the authors offer their checkpoint. With
--install alone, neither --out nor --license is needed. A URL may end with
#sha256=DIGEST, which the download must then match.
"""

import tempfile
from pathlib import Path
from typing import Any

from zoo.cli.output import CommandResult, UsageError, add_shared
from zoo.cli.parser import Parser


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("SOURCE", "the official code that wrote the file")
    parser.add("FILE", "the official checkpoint: a path, a URL or hf:OWNER/REPO/FILE")
    parser.add("--out DIR", "the package to write")
    add_shared(parser, "--install")
    parser.add("--config CONFIG", "config file or zoo entry of the same model")
    parser.add("--license LICENSE", "licence of the weights: apache-2.0, other ...")
    parser.add("--license-text FILE", "the text of the licence")


def run(
    source: str,
    file: str,
    out: str | None,
    license_text: str | None,
    install: str | None = None,
    **options: Any,
) -> CommandResult:
    """Run the command."""
    from components.data.formats.text import read_text
    from zoo.convert import VGG, convert
    from zoo.convert.download import describe_location
    from zoo.models.pull import (
        UNKNOWN_LICENSE,
        find_installable_entry,
        install_package,
        installed_message,
    )
    from zoo.package.reader import open_package

    if out is None and not install:
        raise UsageError("Give --out DIR, --install NAME, or both.")
    if options["license"] is None:
        if out is not None:
            raise UsageError("--out needs --license: that of the weights, apache-2.0, other ...")
        options["license"] = "other" if license_text else UNKNOWN_LICENSE
    text = read_text(license_text) if license_text else None
    if install:
        if source == VGG:
            raise UsageError(
                f"{VGG} is a loss's network, not an entry. Give --out without --install."
            )
        options["config"] = options["config"] or install
        find_installable_entry(install)
    with tempfile.TemporaryDirectory() as temporary:
        path = convert(
            source, file, out or Path(temporary, "package"), license_text=text, **options
        )
        if not install:
            return CommandResult({"path": path}, [str(path)])
        root = install_package(open_package(path), install, f"checkpoint {describe_location(file)}")
    lines = [*([str(path)] if out else []), installed_message(install)]
    return CommandResult({"path": path if out else root, "installed": install}, lines)
