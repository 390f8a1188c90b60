"""Keep the files that a user has in a folder, when a command begins to write its model there."""

from __future__ import annotations

import filecmp
import shutil
from itertools import chain, count
from pathlib import Path

from registry.findings import Finding, show
from registry.io.atomic import atomic_write

# What a run or `fit` replaces or removes, without asking who wrote it.
REPLACED_FILES = (
    *("config.json", "metrics.json", "usual.json", "dashboards.json", "scalars.jsonl", "best.pth"),
    *("curve.png", "keypoints.png", "held_out.gif", "training_frames.gif", "training.png"),
    *("plan.json", "next_frame.txt", "learning_curve.png", "suspect_labels.csv"),
)
KEPT = "{file} has the name of a file that this command may replace. Yours is kept as {copy}."


def keep_users_files(folder: Path) -> None:
    """Copy those files aside that have the name of one of ours, and say so."""
    for name in REPLACED_FILES:
        file = folder / name
        if not file.is_file():
            continue
        copy = _name_copy(file)
        with atomic_write(copy) as temporary:
            shutil.copyfile(file, temporary)
        show(Finding("file_kept", KEPT, "note", file=file, copy=copy.name))


def _name_copy(file: Path) -> Path:
    """Return a path beside a file that is free, or has its content already."""
    endings = chain(["kept"], (f"kept_{number}" for number in count(2)))
    paths = (file.with_stem(f"{file.stem}_{ending}") for ending in endings)
    return next(p for p in paths if not p.exists() or filecmp.cmp(file, p, shallow=False))
