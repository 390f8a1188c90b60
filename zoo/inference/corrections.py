"""Keep what a person has corrected in a result when its recording is predicted again."""

import tempfile
from collections.abc import Sequence
from dataclasses import replace
from itertools import count, takewhile
from pathlib import Path

import numpy as np

from components.data.formats.labels import Labels
from components.data.formats.result_formats import FORMATS
from components.data.media.own_results import CORRECTIONS_SUFFIX
from registry.assignment import match
from registry.io.folders import sha256
from registry.runtime.progress import write_line
from registry.wording import format_count
from zoo.inference.anchors import poses_around_swaps
from zoo.results.corrected_frames import (
    apply_corrections,
    find_outdated,
    locate,
    read_corrections,
    write_corrections,
)
from zoo.results.output_folder import OutputFolder, copy_aside
from zoo.results.result_record import RECORD_SUFFIX, EarlierResult
from zoo.results.tracks import Tracks

TOLERANCE_PX = 1e-3


def read_swaps(
    root: Path, name: str, keypoints: Sequence[str]
) -> tuple[Sequence[int], Labels | None]:
    """Return the frames at which a person has swapped a result, and the poses around them."""
    record = EarlierResult.read(root, name).record
    if record and not record.swap_frames and record.tracks.predicted_frames is not None:
        # A part that lacks the swaps has replaced the result that has them.
        folders = takewhile(Path.is_dir, (root / f"{name}_corrected_{n}" for n in count(1)))
        for kept in (EarlierResult.read(folder, name).record for folder in folders):
            if (
                kept
                and kept.swap_frames
                and kept.tracks.source_digest == record.tracks.source_digest
            ):
                record = kept
    if record and record.swap_frames and list(record.tracks.names) == list(keypoints):
        return record.swap_frames, poses_around_swaps(record.tracks, record.swap_frames)
    return (), None


def keep_corrected_frames(root: Path, name: str, tracks: Tracks) -> Tracks:
    """Return new tracks with the points that a person has corrected in an earlier result.

    Corrections of a video or an image that has changed since are moved to ``NAME_replaced_N/``.
    Those that do not fit for another reason stay in their file for a later prediction.
    """
    file = root / (name + CORRECTIONS_SUFFIX)
    corrections = read_corrections(file)
    if outdated := find_outdated(corrections, tracks):
        folder = copy_aside(root, f"{name}_replaced", [file.name])
        corrections = {key: frame for key, frame in corrections.items() if key not in outdated}
        write_line(
            f"{name}: you have corrected {format_count(len(outdated), 'frame')} of another "
            f"recording, or of one that has changed since. These corrections are kept in {folder}."
        )
    tracks, corrections = apply_corrections(corrections, tracks, is_new=True)
    write_corrections(file, corrections, tracks)
    applied = [corrections[key].poses for key in locate(corrections, tracks).values()]
    num_whole = sum(
        all(n < tracks.xy.shape[1] and {*p.decided} <= {*tracks.names} for n, p in poses.items())
        for poses in applied
    )
    if num_whole:
        write_line(f"{name}: your corrections of {format_count(num_whole, 'frame')} are kept.")
    if num_left := len(corrections) - num_whole:
        write_line(
            f"{name}: the new result lacks the frame, an individual or a keypoint of "
            f"{format_count(num_left, 'corrected frame')}. These corrections stay in {file}."
        )
    return tracks


def keep_corrections(
    root: Path,
    name: str,
    tracks: Tracks,
    formats: Sequence[str],
    *,
    size_columns: bool,
    is_anchored: bool = False,
) -> tuple[Tracks, bool]:
    """Carry swaps of identities over to new tracks, or else copy the corrected result aside.

    Swaps are carried over if the new tracks have the same poses in each frame. Otherwise, and if a
    result was edited in another program, the old files are copied to ``NAME_corrected_N/``. A file
    without a recorded digest counts as edited unless it equals the new one. The result of another
    recording of the same name is copied to ``NAME_replaced_N/``. A line on stderr says what was
    done.

    Args:
        root, name: the folder and the name of the results, which are about to be overwritten.
        tracks: the new prediction.
        formats, size_columns: with which ``OutputFolder.write`` is going to write it.
        is_anchored: whether its tracker has followed the poses of :func:`read_swaps`.

    Returns:
        The tracks to write, and whether they have a person's identities.
    """
    earlier = EarlierResult.read(root, name)
    record, digests = earlier.record, earlier.digests
    known = {*digests.values(), *(record.replaced if record else ())}
    carries_over = loses_swaps = False
    if record is not None and record.is_proofread:
        old = record.tracks
        carries_over = _have_same_poses(old, tracks)
        loses_swaps = not carries_over
        if carries_over:
            tracks = _reorder_masks(tracks, old)
            tracks = replace(
                tracks, xy=old.xy, scores=old.scores, filled=old.filled, doubtful=old.doubtful
            )
    requested = (f"{name}_landmarks{FORMATS[each][0]}" for each in ("csv", *formats))
    files = [file for file in dict.fromkeys((*digests, *requested)) if (root / file).is_file()]
    edited = {file: sha for file in files if (sha := sha256(root / file)) not in known}
    is_other = bool(files) and earlier.is_of_another_recording(tracks)
    if edited:  # or written without a record, as by a call that was interrupted
        new = _digest_results(name, tracks, formats, size_columns)
        edited = {file: sha for file, sha in edited.items() if sha not in new}
    files += [name + RECORD_SUFFIX] if record else []
    if is_other and not (edited or loses_swaps):
        folder = copy_aside(root, f"{name}_replaced", files)
        write_line(
            f"{name}: the result of another recording, {earlier.source}, had this name. It is kept "
            f"in {folder}. Predict both in one command, or give each its own --out."
        )
    elif edited or loses_swaps:
        folder = copy_aside(root, f"{name}_corrected", files)
        was = "was" if loses_swaps or edited.keys() & digests.keys() else "may have been"
        write_line(
            f"{name}: the new tracks follow your swaps. The earlier result is kept in {folder}."
            if is_anchored and not edited
            else f"{name}: the earlier result {was} corrected by hand, and the new one lacks those "
            f"corrections. They are kept in {folder}."
        )
    if carries_over:
        write_line(f"{name}: the identities that you have corrected are kept.")
    return tracks, carries_over or is_anchored


def _digest_results(
    name: str, tracks: Tracks, formats: Sequence[str], size_columns: bool
) -> set[str]:
    """Return the SHA-256 of each file that the tracks would be written as."""
    with tempfile.TemporaryDirectory() as folder:
        OutputFolder(Path(folder), ()).write(name, tracks, formats, size_columns=size_columns)
        return {sha256(file) for file in Path(folder).rglob("*") if file.is_file()}


def _reorder_masks(tracks: Tracks, corrected: Tracks) -> Tracks:
    """Give each mask to the individual that has its pose in the corrected tracks."""
    if tracks.masks is None:
        return tracks
    order = np.empty(tracks.xy.shape[:2], int)
    for t, poses in enumerate(zip(corrected.xy, tracks.xy)):
        old, new = np.nan_to_num(poses)
        rows, columns = match(np.abs(old[:, None] - new).sum(axis=(2, 3)))
        order[t, rows] = columns
    frames = np.arange(len(order))[:, None]
    return replace(tracks, masks=tracks._map_points(lambda values: values[frames, order])["masks"])


def _have_same_poses(first: Tracks, second: Tracks) -> bool:
    """Return whether two tracks differ only in which individual has which pose of a frame."""
    if first.xy.shape != second.xy.shape or list(first.names) != list(second.names):
        return False
    if first.regions != second.regions or (first.filled is None) != (second.filled is None):
        return False
    pairs = ((first.xy, second.xy), (first.confidence, second.confidence))
    return all(
        np.allclose(np.sort(a, axis=1), np.sort(b, axis=1), 0, TOLERANCE_PX, equal_nan=True)
        for a, b in pairs
    )
