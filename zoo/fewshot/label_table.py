"""Read and write the table of hand-placed keypoints of a prepared dataset."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

from components.data.formats.csv_tables import escape_cell, unescape_cell
from components.data.media.files import VIDEO_SUFFIXES
from components.data.media.resize import fit_affine, to_pixels
from components.data.store.label_checks import check_labels
from components.data.store.reader import FrameStore, is_prepared
from registry.errors import ConfigError
from registry.io.atomic import atomic_write
from registry.runtime import shell
from registry.runtime.progress import write_line

LABELS_FILE = "points.csv"  # in the folder of a dataset
REMOVED_FILE = "removed-point-{}.csv"  # beside it; numbered from 1
SCORER = "annotated"  # first header row of DeepLabCut's layout
MIN_LABELLED_FRAMES = 4  # a frame counts once for each of its instances

Array = NDArray[Any]
FrameId = tuple[int, int]  # index of the clip, and of the frame within it


def locate_frames(data: FrameStore, frames: Iterable[int]) -> list[FrameId]:
    """Convert frame indices that count through the whole dataset to (clip, frame) pairs."""
    indices = np.asarray(frames, int)
    ends = np.cumsum(data.lengths)
    clips = np.searchsorted(ends, indices, side="right")
    starts = ends - data.lengths
    return list(zip(clips.tolist(), (indices - starts[clips]).tolist()))


def labelled_points(store: FrameStore) -> dict[FrameId, Array]:
    """Return each labelled frame's keypoints (J, 2) in [-1, 1], NaN where one is missing.

    Raises:
        ValueError: a frame has several instances.
    """
    return {frame: store.points(*frame)[0] for frame in locate_frames(store, store.labelled)}


def labelled_instances(store: FrameStore) -> dict[FrameId, Array]:
    """Return the keypoints (N, J, 2) in [-1, 1] of each frame with N > 0; NaN where missing."""
    frames = locate_frames(store, store.labelled)
    return {frame: xy for frame in frames if len(xy := store.instances(*frame))}


def check_prepared(data: str | Path) -> None:
    """Raise a ConfigError that says what to give instead, unless ``data`` is a prepared set."""
    if is_prepared(data):
        return
    if Path(data).suffix.lower() in VIDEO_SUFFIXES:
        raise ConfigError(
            f"'{data}' is not a prepared set. Run `keypoint-zoo prepare video "
            f"{shell.quote(str(data))} --out data/mine` first, and then give data/mine."
        )
    absent = "" if Path(data).exists() else ": there is no such folder"
    raise ConfigError(
        f"'{data}' is not a prepared set{absent}. Give the folder that `keypoint-zoo prepare "
        "video` has written, which is its --out."
    )


def open_labelled(
    data: str | Path, labels: str | Path | None
) -> tuple[str | Path | None, FrameStore]:
    """Return the label file (None if the dataset holds the labels) and the labelled dataset.

    The labels are checked, and a line is written for each that is doubtful or was corrected.

    Raises:
        ConfigError: ``data`` is not a prepared dataset, or the labels do not fit its frames or are
            too few to train on.
    """
    check_prepared(data)
    if labels is None and Path(data, LABELS_FILE).is_file():
        labels = Path(data, LABELS_FILE)  # annotate has copied the dataset's own labels into it
    store = FrameStore(data, annotations=None if labels is None else str(labels))
    if labels is None and not len(store.labelled):
        raise ConfigError(
            f"'{data}' has no labelled frames. Place points with keypoint-zoo annotate "
            f"{shell.quote(str(data))}, or give a file of them with --labels."
        )
    findings = check_labels(store)
    for finding in findings:
        if not finding.is_error:
            write_line(str(finding))
    if errors := [finding.message for finding in findings if finding.is_error]:
        raise ConfigError(f"'{labels or data}': {' '.join(errors)}")
    frames = [store.instances(*frame) for frame in locate_frames(store, store.labelled)]
    poses = np.concatenate(frames)
    count = sum(max(len(instances), 1) for instances in frames)
    if count < MIN_LABELLED_FRAMES:
        labelled = f"points in {count} of its frames"
        if count > len(frames):
            labelled = f"{count} labelled animals"
        raise ConfigError(f"'{data}' has {labelled}. Label at least {MIN_LABELLED_FRAMES}.")
    never_labelled = np.isnan(poses).all(axis=(0, 2))
    if never_labelled.any():
        missing = ", ".join(np.array(store.keypoint_names)[never_labelled])
        raise ConfigError(
            f"no frame has the point {missing}. Place it with keypoint-zoo annotate, or remove it "
            "from the labels."
        )
    return labels, store


def format_label_table(
    data: FrameStore, names: Sequence[str], points: Mapping[FrameId, Array]
) -> str:
    """Return keypoints as CSV in DeepLabCut's layout, in pixels of the recording.

    If a frame has several instances, it is the multi-animal layout, whose individuals only number
    the instances within each frame. Names that a spreadsheet would run as formulas are escaped.

    Args:
        data: the dataset.
        names: of the J keypoints.
        points: (clip, frame) -> (J, 2) or (N, J, 2) in [-1, 1], NaN where a keypoint is missing.
    """
    text = io.StringIO()
    writer = csv.writer(text, lineterminator="\n")
    width = 2 * len(names)
    count = max((xy.size // width for xy in points.values()), default=1)
    writer.writerow(["scorer", *[SCORER] * width * count])
    if count > 1:
        individuals = (f"individual{number}" for number in range(1, count + 1))
        writer.writerow(["individuals", *(name for name in individuals for _ in range(width))])
    writer.writerow(["bodyparts", *[escape_cell(name) for name in names for _ in "xy"] * count])
    writer.writerow(["coords", *"xy" * len(names) * count])
    for (clip, t), xy in sorted(points.items()):
        pixels = to_pixels(xy, fit_affine((0, 0), crop=data.window(clip, t)))
        cells = ["" if np.isnan(value) else f"{value:.2f}" for value in pixels.ravel()]
        cells += [""] * (width * count - len(cells))
        writer.writerow([escape_cell(f"{data.name(clip)}/{data.frame_name(clip, t)}"), *cells])
    return text.getvalue()


def write_label_table(file: Path, text: str) -> None:
    """Write a table atomically; it may contain file names that are not UTF-8."""
    with atomic_write(file) as temporary:
        temporary.write_text(text, encoding="utf-8", errors="surrogateescape")


def back_up_point(
    data: FrameStore, names: Sequence[str], index: int, instances: Mapping[FrameId, Array]
) -> Path:
    """Write the labels of one keypoint to a new table in the dataset; return its file.

    If a frame has several instances, the other keypoints follow, to tell whose each label is.

    Args:
        data: the dataset.
        names: of the J keypoints.
        index: of the keypoint.
        instances: (N, J, 2) of the frames that have it.
    """
    columns = [index]
    if any(len(xy) > 1 for xy in instances.values()):
        columns += [j for j in range(len(names)) if j != index]
    points = {frame: xy[:, columns] for frame, xy in instances.items()}
    file = data.root / REMOVED_FILE.format(max(_backups(data), default=0) + 1)
    write_label_table(file, format_label_table(data, [names[j] for j in columns], points))
    return file


def find_backup(data: FrameStore, name: str) -> Path | None:
    """Return the latest file that :func:`back_up_point` has written for a keypoint, if any."""
    for _, file in sorted(_backups(data).items(), reverse=True):
        rows = csv.reader(io.StringIO(file.read_text("utf-8", "surrogateescape")))
        if ["bodyparts", *[escape_cell(name)] * 2] in (row[:3] for row in rows):
            return file
    return None


def _backups(data: FrameStore) -> dict[int, Path]:
    pattern = re.escape(REMOVED_FILE).replace(re.escape("{}"), r"(\d+)")
    matches = (re.fullmatch(pattern, file.name) for file in data.root.iterdir())
    return {int(match[1]): data.root / match[0] for match in matches if match}


def matches_label_table(file: Path, text: str) -> bool:
    """Return whether a file holds the same table as ``text``, with or without escaped names."""

    def parse(table: str) -> list[list[str]]:
        return [[unescape_cell(cell) for cell in row] for row in csv.reader(io.StringIO(table))]

    return parse(file.read_text("utf-8", "surrogateescape")) == parse(text)
