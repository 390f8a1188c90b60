"""Link the masks of a subject into tracks, and say where it was lost or may have changed."""

from collections.abc import Collection, Iterable, Sequence
from itertools import pairwise

import cv2
import numpy as np

from components.data.media.recording import Recording
from components.data.motion.analysis import analyze
from components.data.motion.keyframe_choice import sample_evenly
from components.data.motion.windows import box_centers
from registry.findings import Finding
from registry.subjects import Mask, SubjectTrack
from registry.type_aliases import Array
from zoo.tracking.finders.motion.crop_notes import format_frames
from zoo.tracking.finders.subjects.find import describe_absence

MAX_GAP_SECONDS = 0.7  # for which a subject may be hidden within one track
MIN_TRACK_SECONDS = 0.3
MAX_LEAP = 1.5  # of a subject's length, from one detection to the next
MAX_ACCELERATION = 3.0  # maximum ratio of a step between keyframes to the longer of its neighbours
BORDER_SHARE = 0.02  # of the frame's shorter side
MAX_SIZE_JUMP = 2.0  # maximum ratio of the subject's areas in neighbouring keyframes
MAX_JUMP_SHARE = 0.3  # of the keyframes
MAY_DIFFER = (
    "the subject is lost and found again at {places}, where it may be another one. Each part is a "
    "clip of its own. {subject_hint}"
)
ONE_BOX_HINT = "To follow only one, give a box around it: --subject LEFT,TOP,WIDTH,HEIGHT@FRAME."
FURTHER_BOX_HINT = "Add --subject LEFT,TOP,WIDTH,HEIGHT@FRAME for each part that has no box yet."
MIN_PIECE_AREA = 0.2  # of a mask's largest piece; a smaller one may be a hand or a tail
NUM_PIECE_FRAMES = 16  # of a track, in which the pieces are counted


def find_leaps(masks: Sequence[Mask | None]) -> Array:
    """Return for each keyframe but the last whether the next mask is too far to be its subject."""
    steps = np.nan_to_num(_measure_steps(_to_boxes(masks)))
    padded = np.pad(steps, 1)
    usual = np.maximum(padded[:-2], padded[2:])  # a fast subject takes many long steps
    return np.asarray(steps > np.maximum(MAX_LEAP, MAX_ACCELERATION * usual))


def link_masks(
    masks: Sequence[Mask | None],
    recording: Recording,
    subject: int = 0,
    starts: Collection[int] = (),
) -> list[SubjectTrack]:
    """Return a track for each run of masks within a shot; a short gap does not end it.

    Args:
        masks: one for each frame of the recording.
        recording: gives the cuts and the frame rate.
        subject: the number of the tracks' subject.
        starts: further frames at which a new track begins.
    """
    boxes = _to_boxes(masks)
    seen = np.flatnonzero(np.isfinite(boxes[:, 0]))
    if not len(seen):
        return []
    camera = analyze(recording).camera
    if camera.takes_photographs:  # one clip, if all of them show a subject
        ends = np.diff(seen) > 1
        min_frames = 1.0
    else:
        parts = np.searchsorted(sorted({*camera.cuts, *starts}), seen, side="right")
        ends = (np.diff(seen) > MAX_GAP_SECONDS * recording.fps + 1) | (np.diff(parts) > 0)
        is_far = _measure_steps(boxes[seen]) > MAX_LEAP
        may_differ = is_far | _is_at_border(boxes[seen[:-1]], recording)
        ends |= (np.diff(seen) > 1) & may_differ
        min_frames = min(MIN_TRACK_SECONDS * recording.fps, recording.num_frames)
    runs = [slice(run[0], run[-1] + 1) for run in np.split(seen, np.flatnonzero(ends) + 1)]
    return [
        SubjectTrack(start=int(run.start), boxes=boxes[run], masks=masks[run], subject=subject)
        for run in runs
        if run.stop - run.start >= min_frames
    ]


def describe_missing(
    tracks: Sequence[SubjectTrack], recording: Recording, skipped: Collection[int] = ()
) -> list[str]:
    """Return findings on the frames that lack a subject, apart from the `skipped` ones."""
    findings = describe_absence(tracks, recording.num_frames, always=True, skipped=skipped)
    covered = {t for track in tracks for t in track.frames}.difference(skipped)
    for number in sorted({track.subject for track in tracks}):
        own = {t for track in tracks if track.subject == number for t in track.frames}
        if absent := sorted(covered - own):
            message = "subject {number} is not visible in {places}."
            places = format_frames(absent)
            findings.append(Finding("out_of_view", message, "info", number=number, places=places))
    hidden = {each.start + t for each in tracks for t in np.flatnonzero(np.isnan(each.boxes[:, 0]))}
    hidden.difference_update(skipped)
    if hidden:
        message = "a subject is briefly lost in {places}; these stay in its clip without a mask."
        places = format_frames(sorted(map(int, hidden)))
        findings.append(Finding("subject_hidden", message, "info", places=places))
    return findings


def describe_brief(numbers: Iterable[int], tracks: Sequence[SubjectTrack]) -> list[str]:
    """Return a finding for each of these subjects that has no track."""
    message = "subject {number} is not seen in enough consecutive frames, and is left out."
    missing = set(numbers) - {track.subject for track in tracks}
    return [Finding("brief_subject", message, number=number) for number in sorted(missing)]


def describe_tracks(tracks: Sequence[SubjectTrack], recording: Recording) -> list[str]:
    """Return `describe_missing`, and a finding on the frames where the subject may change."""
    findings = describe_missing(tracks, recording)
    prompted = {prompt.frame for prompt in recording.selection.all_prompts}
    returns = [
        later.start
        for earlier, later in pairwise(sorted(tracks, key=lambda each: (each.subject, each.start)))
        if earlier.subject == later.subject
        and not any(earlier.start < cut <= later.start for cut in analyze(recording).camera.cuts)
        and any(prompted.isdisjoint(each.frames) for each in (earlier, later))
    ]
    if returns:
        hint = FURTHER_BOX_HINT if prompted else ONE_BOX_HINT
        places = format_frames(returns)
        findings.append(Finding("subject_may_differ", MAY_DIFFER, places=places, subject_hint=hint))
    return findings


def describe_pieces(tracks: Sequence[SubjectTrack]) -> list[str]:
    """Return a finding on the tracks whose masks mostly consist of several large pieces."""
    frames: list[int] = []
    for track in tracks:
        masks = sample_evenly([mask for mask in track.masks if mask], NUM_PIECE_FRAMES)
        if 2 * sum(map(_has_pieces, masks)) > len(masks):
            frames += track.frames
    if not frames:
        return []
    message = (
        "the mask has separate pieces in {places}, which may be several subjects. {subject_hint}"
    )
    places = format_frames(frames)
    return [Finding("mask_in_pieces", message, places=places, subject_hint=ONE_BOX_HINT)]


def jumps_often(masks: Sequence[Mask | None]) -> bool:
    """Return whether the area of a subject often jumps from one keyframe to the next."""
    areas = [mask.area for mask in masks if mask]
    jumps = [max(pair) > MAX_SIZE_JUMP * min(pair) for pair in pairwise(areas)]
    return sum(jumps) > MAX_JUMP_SHARE * len(jumps)


def _has_pieces(mask: Mask) -> bool:
    statistics = cv2.connectedComponentsWithStats(mask.pixels.astype(np.uint8))[2]
    areas = statistics[1:, cv2.CC_STAT_AREA]
    return bool((areas >= MIN_PIECE_AREA * areas.max(initial=0)).sum() > 1)


def _is_at_border(boxes: Array, recording: Recording) -> Array:
    """Return for each of boxes (N, 4) whether its subject may be leaving the picture."""
    corner, size = np.reshape(analyze(recording).picture_box, (2, 2))
    margins = np.hstack((boxes[:, :2] - corner, corner + size - boxes[:, :2] - boxes[:, 2:]))
    return np.asarray(margins.min(axis=1) < BORDER_SHARE * size.min())


def _to_boxes(masks: Sequence[Mask | None]) -> Array:
    missing = (np.nan,) * 4
    return np.array([mask.box if mask else missing for mask in masks])


def _measure_steps(boxes: Array) -> Array:
    """Return the distances between successive boxes (N, 4), in lengths of their subject."""
    lengths = boxes[:, 2:].max(axis=1)
    distances = np.linalg.norm(np.diff(box_centers(boxes), axis=0), axis=1)
    return np.asarray(distances / np.maximum(lengths[:-1], lengths[1:]))
