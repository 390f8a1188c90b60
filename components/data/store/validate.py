"""Check that a prepared set is complete and that its images can be decoded."""

import zlib
from collections import Counter, defaultdict
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np

from components.data.media.resize import fit_affine, to_normalized
from components.data.store.database import connect, parse_points, read_about
from registry.findings import Finding
from registry.roles import READERS
from registry.runtime.progress import progress_bar

FRAMES_QUERY = (
    'SELECT number, "left", top, width, height, image, checksum, points FROM frames '
    "WHERE number >= ? AND number < ?"
)


class SplitCounts(NamedTuple):
    """The numbers of clips, frames and labelled frames of one split."""

    clips: int
    frames: int
    labelled: int
    expected: tuple[int, int]  # clips and frames of the whole release; 0: unknown


class ValidationReport(NamedTuple):
    """The result of `validate_store`.

    Attributes:
        about: the set's metadata.
        parts: the counts of each split.
        faults: errors that make the set unusable or wrong.
        remarks: warnings that do not prevent training.
        skipped: (name, reason) of what the preparation left out.
    """

    about: dict[str, Any]
    parts: dict[str, SplitCounts]
    faults: list[Finding]
    remarks: list[Finding]
    skipped: list[tuple[str, str]]


def validate_store(root: str | Path) -> ValidationReport:
    """Read every frame of a prepared set.

    Raises:
        OSError: the file cannot be opened.
        ValueError: it is incomplete or not a prepared set.
    """
    database = connect(root)
    about = read_about(database)
    skipped = database.execute("SELECT name, reason FROM skipped").fetchall()
    errors, notes = [], []
    if not about.get("complete"):
        message = "it is not complete: the preparation was interrupted. Run the same command again."
        errors.append(Finding("incomplete_set", message, "error"))
    clips = database.execute("SELECT split, first, frames, name FROM clips").fetchall()
    labelled: Counter[str] = Counter()
    outside = points = missing = 0
    damaged = []
    with progress_bar(sum(frames for _, _, frames, _ in clips), "reading") as progress:
        for split, first, frames, name in clips:
            rows = database.execute(FRAMES_QUERY, (first, first + frames))
            missing += frames
            for number, *window, image, checksum, text in rows:
                missing -= 1
                if image is not None and not _is_intact(image, checksum):
                    damaged.append(f"frame {number - first} of '{name}'")
                if text is not None:
                    labelled[split] += 1
                    xy = to_normalized(parse_points(text), fit_affine((0, 0), crop=tuple(window)))
                    points += int(np.isfinite(xy[:, 0]).sum())
                    outside += int((np.abs(xy) > 1).any(axis=1).sum())
            progress.update(frames)
    database.close()
    if missing:
        message = "{missing} frames that are listed are missing."
        errors.append(Finding("missing_frames", message, "error", missing=missing))
    if damaged:
        message = "damaged images: {count}, such as {example}."
        finding = Finding(
            "damaged_images", message, "error", count=len(damaged), example=damaged[0]
        )
        errors.append(finding)
    if outside:
        message = "{outside} of {points} keypoints lie outside what is shown."
        notes.append(Finding("keypoints_outside", message, "note", outside=outside, points=points))
    splits = _count_splits(about, clips, labelled)
    for split, counts in splits.items():
        for unit, actual, expected in zip(("clips", "frames"), counts[:2], counts.expected):
            if expected and actual < expected:
                message = "{split} has {actual} of the {expected} {unit} of the release."
                finding = Finding(
                    "partial_release",
                    message,
                    "note",
                    split=split or "the set",
                    actual=actual,
                    expected=expected,
                    unit=unit,
                )
                notes.append(finding)
    message = "{a} and {b} share {count} identities, such as {example}."
    notes += [
        Finding("shared_identities", message, "note", a=a, b=b, count=count, example=example)
        for a, b, count, example in about.get("shared", [])
    ]
    return ValidationReport(about, splits, errors, notes, skipped)


def _is_intact(image: bytes, checksum: int) -> bool:
    decoded = cv2.imdecode(np.frombuffer(image, np.uint8), cv2.IMREAD_GRAYSCALE)
    return zlib.crc32(image) == checksum and decoded is not None


def _count_splits(
    about: dict[str, Any], clips: list[tuple[Any, ...]], labelled: Counter[str]
) -> dict[str, SplitCounts]:
    """Count clips and frames by split, together with the counts of the release."""
    name = f"readers/{about.get('reader')}"
    release_counts = READERS.get(name).about.counts if name in READERS.names() else None
    counts: defaultdict[str, list[int]] = defaultdict(lambda: [0, 0])
    for split, _, frames, _ in clips:
        for key in (split, "") if "" in (release_counts or {}) else (split,):
            counts[key][0] += 1
            counts[key][1] += frames
    return {
        split: SplitCounts(
            count, frames, labelled[split], (release_counts or {}).get(split, (0, 0))
        )
        for split, (count, frames) in counts.items()
    }
