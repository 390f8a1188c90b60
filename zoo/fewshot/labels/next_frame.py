"""The frame that is best labelled next: ``fit`` chooses it, and ``annotate`` opens it first."""

from __future__ import annotations

from pathlib import Path

import numpy as np

from components.data.store.reader import FrameStore
from registry.io.atomic import atomic_write
from registry.type_aliases import Array
from zoo.training.labels.label_table import FrameId

NEXT_FRAME_FILE = "next_frame.txt"  # in the folder of a `fit`
MIN_RELATIVE_SCORE = 0.5  # of the median frame; below it, a frame without a mask may be empty


def least_confident(scores: Array, has_mask: Array | bool = False) -> int:
    """Return the row of scores (F, J) with the lowest mean, of those that show the subject."""
    means = scores.mean(axis=1)
    is_shown = has_mask | (means >= MIN_RELATIVE_SCORE * np.median(means))
    return int(np.where(is_shown, means, np.inf).argmin())


def write_next_frame(out: Path, name: str | None) -> None:
    """Save the name of a frame, as a table of labels has it; None removes an earlier one."""
    if name is None:
        return (out / NEXT_FRAME_FILE).unlink(missing_ok=True)
    with atomic_write(out / NEXT_FRAME_FILE) as temporary:
        temporary.write_text(name, encoding="utf-8", errors="surrogateescape")


def read_next_frame(out: Path, store: FrameStore) -> FrameId | None:
    """Return the frame that a ``fit`` has named; None if there is none, or the set lacks it."""
    if not (file := out / NEXT_FRAME_FILE).is_file():
        return None
    name = file.read_text(encoding="utf-8", errors="surrogateescape").strip()
    for clip, clip_name in enumerate(store.names()):
        rest = name.removeprefix(f"{clip_name}/")
        if rest != name and rest in (names := store.frame_names(clip)):
            return clip, names.index(rest)
    return None
