"""Look through a prepared set: is everything there, and can it be decoded?"""

from __future__ import annotations

import json
import zlib
from collections import Counter, defaultdict
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np

from components.data.store.reader import connect, decode_points
from registry.roles import READERS
from registry.runtime.progress import progress_bar

FRAMES = (
    'SELECT number, "left", top, width, height, image, checksum, points FROM frames '
    "WHERE number >= ? AND number < ?"
)


class SplitCounts(NamedTuple):
    """One split of a set, counted."""

    clips: int
    frames: int
    labelled: int
    expected: tuple[int, int]  # clips and frames of the whole release; 0: unknown


class ValidationReport(NamedTuple):
    """What `validate_store` found.

    Attributes:
        about: what is recorded about the set.
        parts: by split.
        faults: what makes the set unusable or wrong, in plain words.
        remarks: what is worth knowing.
        skipped: (name, reason) of what the preparation left out.
    """

    about: dict[str, Any]
    parts: dict[str, SplitCounts]
    faults: list[str]
    remarks: list[str]
    skipped: list[tuple[str, str]]


def validate_store(root: str | Path) -> ValidationReport:
    """Read every frame of a prepared set.

    Raises:
        OSError: the file cannot be opened.
        ValueError: it is incomplete or not a prepared set.
    """
    database = connect(root)
    about = {key: json.loads(v) for key, v in database.execute("SELECT key, value FROM about")}
    skipped = database.execute("SELECT name, reason FROM skipped").fetchall()
    faults, remarks = [], []
    if not about.get("complete"):
        faults.append(
            "it is not complete: the preparation was interrupted. Run the same command again."
        )
    clips = database.execute("SELECT split, first, frames, name FROM clips").fetchall()
    labelled: Counter[str] = Counter()
    outside = points = missing = 0
    damaged = []
    with progress_bar(sum(frames for _, _, frames, _ in clips), "reading") as progress:
        for split, first, frames, name in clips:
            rows = database.execute(FRAMES, (first, first + frames)).fetchall()
            missing += frames - len(rows)
            for number, *window, image, checksum, text in rows:
                if image is not None and not _is_whole(image, checksum):
                    damaged.append(f"frame {number - first} of '{name}'")
                if text is not None:
                    labelled[split] += 1
                    xy, there = decode_points(text, tuple(window), len(about["names"]))
                    points += int(there.sum())
                    outside += int((np.abs(xy[there]) > 1).any(axis=1).sum())
            progress.update(frames)
    database.close()
    if missing:
        faults.append(f"{missing} frames that are listed are missing.")
    if damaged:
        faults.append(f"{len(damaged)} images are damaged, such as {damaged[0]}.")
    if outside:
        remarks.append(f"{outside} of {points} keypoints lie outside what is shown.")
    parts = _parts(about, clips, labelled)
    for part, found in parts.items():
        for what, has, whole in zip(("clips", "frames"), found[:2], found.expected):
            if whole and has < whole:
                remarks.append(
                    f"{part or 'the set'} has {has} of the {whole} {what} of the release."
                )
    remarks += [
        f"{a} and {b} share {count} identities, such as {one}."
        for a, b, count, one in about.get("shared", [])
    ]
    return ValidationReport(about, parts, faults, remarks, skipped)


def _is_whole(image: bytes, checksum: int) -> bool:
    decoded = cv2.imdecode(np.frombuffer(image, np.uint8), cv2.IMREAD_GRAYSCALE)
    return zlib.crc32(image) == checksum and decoded is not None


def _parts(
    about: dict[str, Any], clips: list[tuple[Any, ...]], labelled: Counter[str]
) -> dict[str, SplitCounts]:
    """Count clips and frames by split, beside those of the release."""
    name = f"readers/{about.get('reader')}"
    known = READERS.get(name).about.counts if name in READERS.names() else None
    found: defaultdict[str, list[int]] = defaultdict(lambda: [0, 0])
    for split, _, frames, _ in clips:
        for key in (split, "") if "" in (known or {}) else (split,):
            found[key][0] += 1
            found[key][1] += frames
    return {
        split: SplitCounts(count, frames, labelled[split], (known or {}).get(split, (0, 0)))
        for split, (count, frames) in found.items()
    }
