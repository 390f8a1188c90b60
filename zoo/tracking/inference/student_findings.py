"""Add a student's masks to its tracks, and say where it has lost its subject or is unsure."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from components.data.media.recording import Recording
from registry.findings import Finding
from registry.instances import PossibleIdSwitch
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.tracking.finders.motion.crop_notes import format_frames
from zoo.tracking.finders.students.stretches import SURE_PRESENCE, find_unsure
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.crops.prepared import describe_stretch
from zoo.tracking.results.masks import ABSENT, Masks, MaskSpool
from zoo.tracking.results.tracks import Tracks

ADAPT_HINT = (
    "If the subject is there in a new view, adapt the model: `keypoint-zoo distill MODEL "
    "RECORDING`. For another subject, make a new student."
)
LABEL_HINT = (
    "If the subject is there, add this recording to the model's set, label it, and continue with "
    "`keypoint-zoo fit DATA --init MODEL`. In a recording that it has learned, train for longer."
)
NOT_SEEN = "{name}: the model does not see its subject in {places}, so it gives no points. {hint}"
UNSURE = "{name}: the model is unsure of its subject in {places}, so its scores are low. {hint}"
MAX_ABSENT_SHARE = 0.5  # of the frames; with more, the recording is listed as doubtful


def add_findings(
    tracks: Tracks, seen: Sequence[Sequence[Estimates]], recording: Recording, is_from_fit: bool
) -> tuple[Tracks, list[str], bool]:
    """Say where the student has not seen its subject or is unsure, and mark that in the tracks.

    Args:
        tracks, recording: the result, and what it is of.
        seen: the student's estimates, by clip and region.
        is_from_fit: whether labels can improve the student.

    Returns:
        The tracks with its masks, unless they are of crops; a few words on each problem; and
        whether the recording needs labels.
    """
    by_clip = [np.stack([_by_frame(each, each.scores, 0) for each in own], 1) for own in seen]
    presence = recording.merge_clips([each[..., None] for each in by_clip])[..., 0]
    needs_labels = is_from_fit and bool(np.nanmean(presence) < SURE_PRESENCE)
    frames = np.arange(len(tracks.xy))[tracks.predicted]
    presence = presence[frames]
    step = 1 if recording.part is None else recording.part.step
    moments, problems = [], []
    doubted: list[int] = []
    for individual, column in enumerate(presence.T):
        for run in find_unsure(column, (tracks.fps or 0) / step):
            first, last = int(frames[run[0]]), int(frames[run[-1]])
            moments.append(PossibleIdSwitch(first, (individual,), describe_stretch(last)))
            doubted += range(first, last + 1)
    hint = LABEL_HINT if is_from_fit else ADAPT_HINT
    values: dict[str, Any] = {"name": recording.path, "hint": hint}
    if len(absent := frames[(presence == 0).any(axis=1)]):
        places = _format_part(absent, step)
        write_line(Finding("subject_not_seen", NOT_SEEN, places=places, **values))
        if len(absent) > MAX_ABSENT_SHARE * len(frames):
            problems.append("the model does not see its subject in most frames")
    if doubted:
        places = format_frames(doubted)
        values["hint"] = "Check the overlay." if len(absent) else hint
        write_line(Finding("unsure_stretches", UNSURE, places=places, **values))
        problems.append("the model is unsure of its subject in some frames")
    tracks = replace(tracks, doubtful=(*moments, *tracks.doubtful))
    if not recording.is_prepared and tracks.sizes is not None:  # a set has its own masks
        spool, columns = MaskSpool(), []
        for each in seen[0]:
            masks = () if each.masks is None else each.masks
            columns.append(_by_frame(each, [spool.append(m.png, m.window) for m in masks], ABSENT))
        keys = recording.merge_clips([np.stack(columns, axis=1)])
        keys = np.nan_to_num(keys, nan=ABSENT).astype(np.int64)
        layout = tracks.frames, tracks.sizes, tracks.predicted_frames
        tracks = replace(tracks, masks=Masks("the model", *layout, spool, keys))
    return tracks, problems, needs_labels


def _by_frame(estimates: Estimates, values: Any, absent: float) -> Array:
    """Return the values (M,) of single instances as (T,), in float64, in which a key is exact."""
    column = np.full(len(estimates.counts), absent, np.float64)
    column[estimates.frames] = values
    return column


def _format_part(frames: Array, step: int) -> str:
    """Return frames as stretches, also if only every ``step``-th one was predicted."""
    is_continued = np.diff(frames, append=frames[-1]) == step
    between = frames[is_continued, None] + np.arange(step)
    return format_frames([*frames, *between.ravel()])
