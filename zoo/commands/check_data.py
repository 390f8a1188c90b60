"""Check a dataset made by `keypoint-zoo prepare` for errors.

Counts clips, frames and labels, decodes every image and compares checksums.
Checks the labels that `fit` would use: their scale and orientation, stand-ins
for hidden points, points outside the crops, and duplicates. Checks and counts
the frames that are marked as empty.
Lists what is missing from the official release, and the configs this affects.
"""

from pathlib import Path

from zoo.cli.output import CommandResult, format_table
from zoo.cli.parser import Parser
from zoo.errors import FAILED, OK


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("DIR", "the prepared dataset", dest="folder")


def run(folder: str) -> CommandResult:
    """Run the command."""
    from components.data.sources.native_datasets import check_native_dataset, is_native_dataset
    from components.data.store.label_checks import check_labels
    from components.data.store.reader import FrameStore, is_prepared, prepare_hint
    from components.data.store.validate import validate_store
    from registry.findings import as_finding
    from registry.wording import format_count
    from zoo.catalog.config_search import find_configs_with
    from zoo.tracking.training.labels.label_table import LABELS_FILE
    from zoo.tracking.training.labels.marks import read_empty

    if is_native_dataset(folder):
        parts = check_native_dataset(folder)
        return CommandResult({"parts": parts}, [f"{folder}: {text}" for text in parts])
    if not is_prepared(folder):
        hint = prepare_hint(folder) or "Make one with `keypoint-zoo prepare`."
        raise FileNotFoundError(f"'{folder}' is not a prepared set. {hint}")
    report, num_empty = validate_store(folder), 0
    if not report.faults:
        file = Path(folder, LABELS_FILE)
        try:
            store = FrameStore(folder, annotations=str(file) if file.is_file() else None)
            num_empty = len(read_empty(store))
        except ValueError as error:
            findings = [as_finding(str(error), "unreadable_labels", "error")]
        else:
            findings = check_labels(store)
        for finding in findings:
            (report.faults if finding.severity == "error" else report.remarks).append(finding)
    rows = [("SPLIT", "CLIPS", "FRAMES", "LABELLED")]
    rows += [
        (split or "all", str(counts.clips), str(counts.frames), str(counts.labelled))
        for split, counts in report.parts.items()
    ]
    title, size = report.about.get("title", folder), report.about.get("image_size")
    lines = [f"{folder}: {title}, images of {size} pixels", *format_table(rows)]
    if num_empty:
        lines.append(f"marked as empty: {format_count(num_empty, 'frame')}")
    lines += [*report.faults, *report.remarks]
    if report.skipped:
        lines.append(f"left out: {len(report.skipped)}, such as {': '.join(report.skipped[0])}")
    configs = find_configs_with(f"data/{report.about.get('reader')}")
    incomplete = report.faults or any(each.code == "partial_release" for each in report.remarks)
    if configs:
        lines.append(f"{'affects' if incomplete else 'used by'} {', '.join(configs)}")
    if not report.faults:
        lines.append("no errors")
    document = {**report._asdict(), "empty": num_empty, "configs": configs}
    return CommandResult(document, lines, FAILED if report.faults else OK)
