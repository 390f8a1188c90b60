"""Look for faults in data that `keypoint-zoo prepare` made.

It counts clips, frames and labels, decodes every image, compares checksums,
and says what is missing of the release, and which configs that affects.
"""

from __future__ import annotations

import argparse

from zoo.cli.output import CommandResult, format_table
from zoo.errors import FAILED, OK


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument("folder", metavar="DIR", help="the prepared set")


def run(folder: str) -> CommandResult:
    """Answer the command."""
    from components.data.sources.native_datasets import check_native_dataset, is_native_dataset
    from components.data.store.reader import is_prepared, prepare_hint
    from components.data.store.validate import validate_store
    from zoo.commands.prepare import configs_of

    if is_native_dataset(folder):
        parts = check_native_dataset(folder)
        return CommandResult({"parts": parts}, [f"{folder}: {text}" for text in parts])
    if not is_prepared(folder):
        how = prepare_hint(folder) or "Make one with `keypoint-zoo prepare`."
        raise FileNotFoundError(f"'{folder}' is not a prepared set. {how}")
    found = validate_store(folder)
    rows = [("SPLIT", "CLIPS", "FRAMES", "LABELLED")]
    rows += [
        (split or "all", str(part.clips), str(part.frames), str(part.labelled))
        for split, part in found.parts.items()
    ]
    title, size = found.about.get("title", folder), found.about.get("image_size")
    lines = [f"{folder}: {title}, images of {size} pixels", *format_table(rows)]
    lines += [f"fault: {text}" for text in found.faults]
    lines += [f"note: {text}" for text in found.remarks]
    if found.skipped:
        lines.append(f"left out: {len(found.skipped)}, such as {': '.join(found.skipped[0])}")
    configs = configs_of(str(found.about.get("reader")))
    lacking = found.faults or any("of the release" in text for text in found.remarks)
    if configs:
        lines.append(f"{'affects' if lacking else 'used by'} {', '.join(configs)}")
    if not found.faults:
        lines.append("no faults")
    document = {**found._asdict(), "configs": configs}
    return CommandResult(document, lines, FAILED if found.faults else OK)
