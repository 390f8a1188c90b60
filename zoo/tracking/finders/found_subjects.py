"""Turn what a finder has found in a recording into the fields and the labels of clips."""

from bisect import bisect_right
from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy as np

from components.data.formats.regions import (
    Region,
)
from registry.subjects import MOTION_FINDER, Camera, Subjects, SubjectTrack
from registry.type_aliases import Array


class Search(NamedTuple):
    """What has been found in a recording, or in one of its regions."""

    subjects: Subjects
    num_frames: int
    region: Region | None = None
    camera: Camera = Camera()
    camera_steps: Array | None = None


def assign_rows(
    xy_of_rows: Array,
    rows: dict[int, list[int]],
    subjects: Sequence[tuple[Search, SubjectTrack | None]],
) -> tuple[list[dict[int, int]], list[tuple[int, int]]]:
    """Return the row of each frame for each crop, and the (frame, row) that no crop shows."""
    assigned: list[dict[int, int]] = [{} for _ in subjects]
    has_whole_frames = any(track is None for _, track in subjects)
    remaining = []
    several_instances = any(len(candidates) > 1 for candidates in rows.values())
    for frame, candidates in sorted(rows.items()):
        points = {row: xy_of_rows[row] for row in candidates if np.isfinite(xy_of_rows[row]).any()}
        boxes = {
            crop_index: track.crops[frame - track.start]
            for crop_index, (_, track) in enumerate(subjects)
            if track and track.crops is not None and frame in track.frames
        }
        pairs = [(0.0, 0, row) for row in points] if has_whole_frames else []
        for crop_index, box in boxes.items():
            search = subjects[crop_index][0]
            # among things that stand still, a finder may choose another than the labelled one
            is_only_animal = len(boxes) == 1 and not several_instances
            is_only_animal &= search.subjects.finder == MOTION_FINDER
            for row, xy in points.items():
                region = search.region
                if region is not None and not region.contains(np.nanmedian(xy, axis=0)):
                    continue
                offsets = np.abs(xy - box[:2] - box[2:] / 2) / (box[2:] / 2)
                if is_only_animal or np.nanmax(offsets) <= 1:
                    pairs.append((float(np.nanmean(offsets)), crop_index, row))
        for _, crop_index, row in sorted(pairs):
            if row in points and frame not in assigned[crop_index]:
                assigned[crop_index][frame] = row
                del points[row]
        remaining += [(frame, row) for row in points]
    return assigned, remaining


def subject_fields(
    search: Search, track: SubjectTrack | None, frames: range, num_unreadable: int
) -> dict[str, Any]:
    """Return what a `RecordedClip` holds of its finder's result."""
    subjects, steps = search.subjects, search.camera_steps
    finding: dict[str, Any] = {
        "finder": subjects.finder,
        "camera_moves": search.camera.moves,
        "photographs": search.camera.takes_photographs,
        "rough_masks": subjects.has_rough_masks or not (track and any(track.masks)),
        "doubt": subjects.doubt,
    }
    if track and not finding["rough_masks"] and not all(track.masks):
        finding["sparse_masks"] = _has_sparse_masks(subjects, track)
    if track is None and not subjects.fills_image:
        finding["no_subject"] = True
    if num_unreadable:
        finding["unreadable"] = num_unreadable
    if subjects.supervision:
        finding["supervision"] = subjects.supervision
    if track and track.subject:
        finding["subject"] = track.subject
    if track and track.candidate:
        finding |= {"class": track.label, "candidate": track.candidate.number}
    if track and track.unsure:
        finding["unsure"] = [[each.start, each.stop] for each in track.unsure]
    if subjects.choice:
        finding["choice"] = subjects.choice
    shot = bisect_right(search.camera.cuts, frames.start)
    rivals = [c for c in subjects.candidates if bisect_right(search.camera.cuts, c.frame) == shot]
    if len(rivals) > 1:
        finding["candidates"] = [candidate._asdict() for candidate in rivals]
    return {
        "boxes": track.crops if track else None,
        "subject_masks": track.masks if track else (),
        "scene": subjects.scene,
        "camera_steps": None if steps is None else steps[frames.start : frames.stop],
        "finding": finding if subjects.finder else None,
    }


def _has_sparse_masks(subjects: Subjects, track: SubjectTrack) -> bool:
    """Return whether a frame may lack a mask although the finder has not lost the subject there."""
    lacks_files = any(getattr(note, "code", "") == "missing_masks" for note in subjects.notes)
    has_box = np.asarray(np.isfinite(track.boxes).all(axis=1))
    return lacks_files or any(seen and not mask for seen, mask in zip(has_box, track.masks))
