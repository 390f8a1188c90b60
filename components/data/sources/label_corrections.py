"""Correct labels where their file says how, and say what was changed.

What a file leaves open is found by `components.data.store.label_checks`.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import replace
from pathlib import Path

import numpy as np

from components.data.formats.frame_names import list_frames
from components.data.formats.labels import Labels
from components.data.media.images import exif_orientation, to_upright
from registry.type_aliases import Array

Size = tuple[int, int]

MAX_FRACTION = 1.5  # of the frame's side; a point may lie somewhat outside
MAX_ASPECT_CHANGE = 0.02  # resizing rounds the sides


def correct_labels(
    labels: Labels,
    file: str,
    size_of: Callable[[int], Size | None] = lambda row: None,
    image_of: Callable[[int], Path | None] = lambda row: None,
) -> tuple[Labels, list[str]]:
    """Return labels in pixels of their frames as displayed, and a note for each kind of change.

    The notes of the reader come first. All points of an exact copy of an instance become missing;
    the rows stay in place. If the file states the size of a frame, fractions of it become pixels,
    labels of a resized copy are scaled, and an EXIF orientation that the labelling tool ignored is
    applied.

    Args:
        labels: the content of `file`.
        file: its name, for the notes.
        size_of: returns width and height of a row's frame; None if they are unknown.
        image_of: returns the image file of a row; None for a frame of a video.
    """
    xy, sizes, notes = labels.xy.copy(), labels.sizes[labels.frame_ids], list(labels.notes)

    def note(text: str, rows: Iterable[int]) -> None:
        notes.append(f"'{file}': {text}: {list_frames(labels.files[row] for row in rows)}.")

    if copies := _find_copies(labels):
        note(f"{len(copies)} exact copies of an instance are left out", copies)
        xy[copies] = np.nan
    placed = np.isfinite(xy[..., 0])
    stated_rows = np.flatnonzero(sizes.all(axis=1) & placed.any(axis=1))
    all_stated = len(stated_rows) == placed.any(axis=1).sum()
    # Fractions well below 0 may run from -1 to 1.
    if all_stated and are_fractions(xy[placed]) and xy[placed].min() > -0.1:
        xy *= sizes[:, None]
        note("fractions of the stated width and height are converted to pixels", stated_rows)

    groups: dict[tuple[Size, Size], list[int]] = defaultdict(list)
    for row in stated_rows.tolist():
        stated = int(sizes[row, 0]), int(sizes[row, 1])
        if (actual := size_of(row)) not in (None, stated):
            groups[stated, actual or stated].append(row)
    changes: dict[str, tuple[str, list[int]]] = {}  # photographs may have a size each
    for (stated, actual), rows in groups.items():
        # Points beyond the stated size show that it is not what they refer to.
        refer_to_stated = (xy[rows][placed[rows]] <= np.multiply(stated, 1.05)).all()
        for row in rows:
            orientation = exif_orientation(image_of(row))
            if refer_to_stated and _is_resized(stated, actual):
                xy[row], change = _resize(xy[row], stated, actual), "they are scaled to fit"
                sizes[row] = actual
            elif labels.format == "label_studio" and orientation >= 5 and stated[::-1] == actual:
                sizes[row] = actual  # it shows a photograph upright, but states the stored size
                continue
            elif refer_to_stated and orientation >= 5 and _is_resized(stated[::-1], actual):
                xy[row] = _resize(to_upright(xy[row], stated, orientation), stated[::-1], actual)
                change = "they are rotated by the EXIF orientation, which the tool ignored"
                sizes[row] = actual
            else:
                change = (
                    "they are unchanged, and do not fit if the frames were cropped, stretched or "
                    "rotated after labelling; then use the originals"
                )
            text = f"it states {stated} pixels for labels of frames with {actual}; {change}"
            changes.setdefault(change, (text, []))[1].append(row)
    for text, rows in changes.values():
        note(text, rows)
    frame_sizes = labels.sizes.copy()
    frame_sizes[labels.frame_ids[stated_rows]] = sizes[stated_rows]
    return replace(labels, xy=xy, sizes=frame_sizes), notes


def are_fractions(xy: Array) -> bool:
    """Return whether points (N, 2) are fractions of a frame: as pixels, all would be in one."""
    return bool(len(xy) > 1 and np.abs(xy).max() <= MAX_FRACTION and (xy != np.rint(xy)).any())


def _find_copies(labels: Labels) -> list[int]:
    """Return the rows that repeat an earlier row of their frame."""
    first: dict[tuple[int, bytes], int] = {}
    xy = np.nan_to_num(labels.xy, nan=np.inf)
    return [
        row
        for row in np.flatnonzero(labels.has_points).tolist()
        if first.setdefault((labels.frame_ids[row], xy[row].tobytes()), row) != row
    ]


def _is_resized(stated: Size, actual: Size) -> bool:
    return abs(stated[0] * actual[1] / (stated[1] * actual[0]) - 1) <= MAX_ASPECT_CHANGE


def _resize(xy: Array, stated: Size, actual: Size) -> Array:
    return (xy + 0.5) * np.divide(actual, stated) - 0.5
