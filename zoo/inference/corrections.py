"""Keep what a person has corrected in a result when its recording is predicted again."""

from __future__ import annotations

import contextlib
import shutil
from dataclasses import replace
from itertools import count
from pathlib import Path

import numpy as np

from registry.io.atomic import atomic_write
from registry.runtime.progress import write_line
from zoo.inference.result_record import RECORD_SUFFIX, ResultRecord
from zoo.inference.tracks import Tracks
from zoo.package.backbones import file_sha256

TOLERANCE_PX = 1e-3


def keep_corrections(root: Path, name: str, tracks: Tracks) -> tuple[Tracks, bool]:
    """Carry swaps of identities over to new tracks, or else copy the corrected result aside.

    Swaps are carried over if the new tracks have the same poses in each frame. Otherwise, and if a
    result was edited in another program, the old files are copied to ``NAME_corrected_N/``. A line
    on stderr says which was done.

    Args:
        root, name: the folder and the name of the results, which are about to be overwritten.
        tracks: the new prediction.

    Returns:
        The tracks to write, and whether they have a person's identities.
    """
    record_file, record = root / (name + RECORD_SUFFIX), None
    with contextlib.suppress(FileNotFoundError, ValueError):  # a damaged one holds nothing to keep
        record = ResultRecord.read(record_file)
    if record is None:
        return tracks, False
    files = [root / file for file in record.files if (root / file).is_file()]
    is_edited = not {*map(file_sha256, files)} <= {*record.files.values(), *record.replaced}
    carries_over = record.is_proofread and _have_same_poses(record.tracks, tracks)
    if is_edited or (record.is_proofread and not carries_over):
        folders = (root / f"{name}_corrected_{number}" for number in count(1))
        folder = next(folder for folder in folders if not folder.exists())
        for file in (*files, record_file):
            with atomic_write(folder / file.relative_to(root)) as temporary:
                shutil.copyfile(file, temporary)
        write_line(
            f"{name}: the earlier result was corrected by hand, and the new one lacks those "
            f"corrections. They are kept in {folder}."
        )
    if not carries_over:
        return tracks, False
    write_line(f"{name}: the identities that you have corrected are kept.")
    old = record.tracks
    return replace(tracks, xy=old.xy, scores=old.scores, doubtful=old.doubtful), True


def _have_same_poses(first: Tracks, second: Tracks) -> bool:
    """Return whether two tracks differ only in which individual has which pose of a frame."""
    if first.xy.shape != second.xy.shape or list(first.names) != list(second.names):
        return False
    pairs = ((first.xy, second.xy), (first.confidence, second.confidence))
    return all(
        np.allclose(np.sort(a, axis=1), np.sort(b, axis=1), 0, TOLERANCE_PX, equal_nan=True)
        for a, b in pairs
    )
