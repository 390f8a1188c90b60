"""Keep what a person has corrected in a result when its recording is predicted again."""

import tempfile
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import numpy as np

from components.data.formats.result_formats import FORMATS
from components.data.media.own_results import CORRECTIONS_SUFFIX
from registry.assignment import match
from registry.io.folders import sha256
from registry.runtime.progress import write_line
from registry.wording import format_count, list_some
from zoo.tracking.inference.swaps import Swaps
from zoo.tracking.results.corrected_frames import (
    Corrections,
    apply_corrections,
    frame_key,
    locate,
    read_corrections,
    write_corrections,
)
from zoo.tracking.results.correction_matching import match_meanings, match_pictures
from zoo.tracking.results.earlier_work import EarlierWork
from zoo.tracking.results.fingerprint import content_of
from zoo.tracking.results.output_folder import OutputFolder, copy_aside
from zoo.tracking.results.result_record import RECORD_SUFFIX, EarlierResult, ResultRecord
from zoo.tracking.results.tracks import Tracks

TOLERANCE_PX = 1e-3


def keep_corrected_frames(
    work: EarlierWork, name: str, tracks: Tracks, discovered_by: str = ""
) -> Tracks:
    """Return new tracks with the points that a person has corrected in the same pictures.

    Corrections of a video or an image that has changed since are moved to ``NAME_replaced_N/``.
    Those that do not fit for another reason stay in their file for a later prediction.

    Args:
        work, name: the folder and the name of the results.
        tracks: the new prediction.
        discovered_by: as in ``ResultRecord``.
    """
    file = work.root / (name + CORRECTIONS_SUFFIX)
    corrections, outdated = match_pictures(
        read_corrections(file, discovered_by), tracks, is_own=True
    )
    corrections = _gather(work, name, tracks, discovered_by, corrections)
    if outdated:
        work.add(folder := copy_aside(work.root, f"{name}_replaced", [file.name]))
        write_line(
            f"{name}: you have corrected {format_count(len(outdated), 'frame')} of another "
            f"recording, or of one that has changed since. These corrections are kept in {folder}."
        )
    if discovered_by:
        corrections = match_meanings(corrections, tracks)
    tracks, corrections = apply_corrections(corrections, tracks, is_new=True)
    write_corrections(file, corrections, tracks, discovered_by)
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
            + " A discovered keypoint belongs to the model that has found it."
            * bool(discovered_by)
        )
    return tracks


def _gather(
    work: EarlierWork, name: str, tracks: Tracks, discovered_by: str, own: Corrections
) -> Corrections:
    """Add the corrections that the same pictures have under another name, or had before.

    Pictures that the result has shown already get none, since the person may have taken them back.
    """
    found = dict(own)
    shown = None
    for file, corrections in work.read_corrections(discovered_by):
        if file == work.root / (name + CORRECTIONS_SUFFIX):
            continue
        matched, _ = match_pictures(corrections, tracks, is_own=False)
        if matched and shown is None:
            shown = _find_shown(EarlierResult.read(work.root, name).record, tracks)
        # What was set aside from this result is of pictures that have come back.
        is_back = file.name == name + CORRECTIONS_SUFFIX
        for key in list(matched):
            if key in found or (shown and (shown.is_same or (key in shown.keys and not is_back))):
                del matched[key]
        if matched:
            found |= matched
            count = format_count(len(matched), "frame")
            write_line(f"{name}: {file} has your corrections of {count} of this recording.")
    return found


class _Shown(NamedTuple):
    is_same: bool  # whether an earlier result is of the same recording
    keys: set[str]  # the names of its images


def _find_shown(record: ResultRecord | None, tracks: Tracks) -> _Shown:
    if record is None:
        return _Shown(False, set())
    old = record.tracks
    images = () if isinstance(old.source, str) else range(len(old.xy))
    is_same = content_of(old.source_digest) == content_of(tracks.source_digest)
    return _Shown(is_same, {frame_key(old, t) for t in images})


def keep_corrections(
    work: EarlierWork,
    name: str,
    tracks: Tracks,
    formats: Sequence[str],
    *,
    size_columns: bool,
    swaps: Swaps,
    is_anchored: bool,
) -> tuple[Tracks, bool, Sequence[int]]:
    """Carry swaps of identities over to new tracks, or else copy the corrected result aside.

    Swaps are carried over if the new tracks have the same poses in each frame. Otherwise, and if a
    result was edited in another program, the old files are copied to ``NAME_corrected_N/``. A file
    without a recorded digest counts as edited unless it equals the new one. The result of another
    recording of the same name is copied to ``NAME_replaced_N/``. A line on stderr says what was
    done.

    Args:
        work, name: the folder and the name of the results, which are about to be overwritten.
        tracks: the new prediction.
        formats, size_columns: with which ``OutputFolder.write`` is going to write it.
        swaps: those of its recording.
        is_anchored: whether its tracker has followed all of their poses.

    Returns:
        The tracks to write, whether they have a person's identities, and the frames of the swaps.
    """
    root = work.root
    earlier = EarlierResult.read(root, name)
    record, digests = earlier.record, earlier.digests
    known = {*digests.values(), *earlier.replaced}
    carries_over = loses_swaps = False
    swap_frames = swaps.frames if is_anchored else ()
    if record is not None and record.is_proofread:
        old = record.tracks
        carries_over = _have_same_poses(old, tracks)
        loses_swaps = not carries_over
        if carries_over:
            swap_frames = record.swap_frames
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
        work.add(folder := copy_aside(root, f"{name}_corrected", files))
        has_own_swaps = bool(swaps.frames) and swaps.origin is None
        was = "was" if loses_swaps or edited.keys() & digests.keys() else "may have been"
        if has_own_swaps and not edited:
            write_line(
                f"{name}: {_describe(swaps, is_anchored)} The earlier result is kept in {folder}."
            )
        else:
            write_line(
                f"{name}: the earlier result {was} corrected by hand, and the new one lacks those "
                f"corrections. They are kept in {folder}."
            )
    if carries_over:
        write_line(f"{name}: the identities that you have corrected are kept.")
    elif swaps.origin is not None:
        write_line(f"{name}: {_describe(swaps, is_anchored)} They are in {swaps.origin}.")
    return tracks, carries_over or is_anchored, swap_frames


def _describe(swaps: Swaps, is_anchored: bool) -> str:
    if is_anchored:
        return "the new tracks follow your swaps."
    frames = list_some(list(map(str, swaps.frames)))
    return f"the new tracks may lack your swaps, so check who is who at the frames {frames}."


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
