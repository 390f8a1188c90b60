"""Put the points of a recording on its time axis as ``Tracks``, and say what is doubtful there."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from components.data.formats.frame_names import FrameNames
from components.data.media.recording import Recording
from registry.findings import Finding
from registry.instances import PossibleIdSwitch
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.models.model import Model
from zoo.tracking.inference.chain.outside import clear_beyond
from zoo.tracking.inference.timing import find_times, report_ignored
from zoo.tracking.results.fingerprint import UNKNOWN_CONTENT, take_fingerprint
from zoo.tracking.results.frame_durations import find_durations
from zoo.tracking.results.tracks import Tracks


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


def report_pauses(recording: Recording, tracks: Tracks) -> None:
    """Say for how long nothing was recorded, which the measures of zones leave out."""
    durations = find_durations(tracks)
    if durations is not None and (seconds := float(np.ptp(durations.pauses))):
        message = "{name}: the recording pauses for {seconds:.1f} seconds, which count for no zone."
        write_line(Finding("paused", message, "info", name=recording.path, seconds=seconds))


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
