"""Put the points of a recording on its time axis as ``Tracks``, and say what is doubtful there.

Add a student's masks to its tracks, and say where it has lost its subject or is unsure.

The frame rate and the times of a result.
"""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.labels import FrameNames
from components.data.media.recording import Recording
from components.data.tracking.motion.crop_notes import format_frames
from components.data.tracking.students.stretches import SURE_PRESENCE, find_unsure
from registry.findings import Finding
from registry.instances import PossibleIdSwitch
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.inference.chain.estimates import Estimates
from zoo.inference.chain.outside import clear_beyond
from zoo.inference.crops.prepared import describe_stretch
from zoo.models.model import Model
from zoo.results.fingerprint import UNKNOWN_CONTENT, take_fingerprint
from zoo.results.masks import ABSENT, Masks, MaskSpool
from zoo.results.tracks import Tracks

TIMESTAMP_RESOLUTION_S = 1e-3  # of the coarsest common container, Matroska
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


def make_tracks(
    model: Model,
    recording: Recording,
    name: str,
    points: Array,
    fps: float | None,
    min_score: float,
) -> Tracks:
    """Return the tracks of points (T, N, K, 3), of which it blanks the unwanted in place."""
    if (regions := recording.regions) is not None:
        for index, track in enumerate(points.swapaxes(0, 1)):
            track[~regions.region_of(index).contains(track)] = np.nan
    min_score = max(min_score, model.predict_thresholds.min_keypoint_score)
    points[points[..., 2] < min_score, :2] = np.nan
    num_frames = len(points)
    if (sizes := recording.frame_sizes(num_frames)) is not None:
        clear_beyond(points, sizes)
    fps, times = find_times(recording, num_frames, fps)
    # A recording without animals has the same columns as any other.
    has_scores = "landmarks.score" in model.infers or np.isfinite(points[..., 2]).any()
    return Tracks(
        names=model.keypoints["names"],
        edges=[(int(a), int(b)) for a, b in model.keypoints["edges"]],
        frames=recording.image_names(name, num_frames) or FrameNames(name, num_frames),
        xy=points[..., :2],
        scores=points[..., 2] if has_scores else None,
        source=recording.media(),
        sizes=sizes,
        fps=fps,
        times=times,
        calibrated=bool(model.calibrated),
        regions=regions,
        source_digest=take_fingerprint(
            recording.media(), UNKNOWN_CONTENT if recording.is_replaced else None
        ),
    )


def filter_tracks(
    tracks: Tracks, recording: Recording, fps: float | None, smooth: int, fill_gaps: int
) -> tuple[Tracks, float | None]:
    """Smooth the tracks and fill their gaps; also return how far smoothing moved the points."""
    distance, is_video = None, fps is not None or recording.is_from_video
    if smooth > 1 and recording.may_be_photographs and fps is None:
        reason = "images are smoothed only as a recording, with --fps."
        report_ignored(recording.path, "--smooth", reason)
    elif smooth > 1:
        tracks, distance = tracks.smoothed(smooth)
    if fill_gaps and not is_video:
        reason = "gaps of images are filled only as a recording, with --fps."
        report_ignored(recording.path, "--fill-gaps", reason)
    elif fill_gaps:
        tracks = tracks.fill_gaps(fill_gaps)
    return tracks, distance


def list_problems(recording: Recording, tracks: Tracks) -> list[str]:
    """Return a few words on each doubt about the crops; these were written when they were found."""
    problems = [f"the subject is uncertain: {doubt}" for doubt in recording.doubts]
    if recording.is_replaced:
        problems.append("the recording has changed since it was prepared")
    if getattr(recording, "needs_subject", False) and np.isnan(tracks.xy).all():
        message = (
            "{name}: no subject was found, so it has no points. Point at one with --subject X,Y, "
            "or give --no-crop if it fills the frames."
        )
        write_line(Finding("nothing_found", message, name=recording.path))
        problems.append("no subject was found")
    return problems


def report_cuts(recording: Recording, cuts: Sequence[int]) -> None:
    """Say before which frames every track ends."""
    if not cuts:
        return
    message = "{name}: a cut before frame {cuts[0]} ends every track."
    if len(cuts) > 1:
        message = "{name}: {count} cuts end every track, the first before frame {cuts[0]}."
    values: dict[str, Any] = {"name": recording.path, "count": len(cuts), "cuts": list(cuts)}
    write_line(Finding("tracks_cut", message, "info", **values))


def report_crossing(recording: Recording, left: str, entered: str, frame: int) -> str:
    """Warn that an animal has changed regions, and return that in a few words."""
    message = (
        "{name}: an animal seems to go from the region '{left}' into '{entered}' before frame "
        "{frame}. Each region is tracked by itself, so it is lost on their border, and its times "
        "are too short. Make them zones, with `keypoint-zoo annotate RECORDING --regions FILE`."
    )
    values: dict[str, Any] = {"left": left, "entered": entered, "frame": frame}
    write_line(Finding("regions_share_animal", message, name=recording.path, **values))
    return f"the regions {left} and {entered} share an animal"


def predicted_sizes(recording: Recording, length: int) -> Array | None:
    """Return width and height (length, 2) of the frames that were predicted; None if unknown."""
    if (predicted := recording.predicted_frames(length)) is None:
        return recording.frame_sizes(length)
    sizes = recording.frame_sizes(int(predicted[-1]) + 1)
    return None if sizes is None else sizes[predicted]


def renumber_switch(
    moment: PossibleIdSwitch, predicted: Array | None, first: int
) -> PossibleIdSwitch:
    """Return a moment with its frame in the recording, and individuals counted from ``first``."""
    frame = moment.frame if predicted is None else int(predicted[moment.frame])
    return replace(moment, frame=frame, individuals=tuple(first + i for i in moment.individuals))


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


def find_times(
    recording: Recording, num_frames: int, fps: float | None
) -> tuple[float | None, Array | None]:
    """Return the frame rate and the times (T,) in seconds, once a recording's clips are merged.

    Args:
        recording: whose frames have been read.
        num_frames: T.
        fps: the user's rate, for a recording without timestamps. A line on stderr says if it is
            ignored.
    """
    if (times := recording.timestamps()) is not None:
        times = times[:num_frames]
        if fps is not None:
            reason = "--fps is ignored, since it has its own timestamps."
            report_ignored(recording.path, "--fps", reason)
        return _frame_rate(times, recording.stated_fps), times
    if fps is None:
        return None, None
    if (indices := recording.frame_indices(num_frames)) is None:
        reason = "--fps is ignored, since the folder's frames are gone."
        report_ignored(recording.path, "--fps", reason)
        return None, None
    return fps, indices[:num_frames] / fps


def report_ignored(path: Path, option: str, reason: str) -> None:
    """Say that an option has no effect on a recording; ``reason`` is the rest of the line."""
    write_line(Finding("ignored_option", "{name}: " + reason, "info", name=path, option=option))


def _frame_rate(times: Array, declared_fps: float | None) -> float | None:
    """Return the declared rate if the timestamps agree with it, else their mean rate."""
    duration = float(times[-1] - times[0])
    if declared_fps is not None:
        tolerance = min(TIMESTAMP_RESOLUTION_S, 0.5 / declared_fps)
        if abs(duration - (len(times) - 1) / declared_fps) <= tolerance:
            return declared_fps
    return float(f"{(len(times) - 1) / duration:.9g}") if duration > 0 else None
