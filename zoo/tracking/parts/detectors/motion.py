"""Track what moves before a static background, and place a square crop around each subject.

Unless stated otherwise, sizes are in pixels of the downscaled frames of `foreground`. A subject's
length is the longer side of its bounding box.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

import numpy as np

from components.data.media.grayscale import squeeze_gray
from components.data.media.recording import Recording
from components.data.motion.analysis import analyze
from components.data.motion.background import inpaint_foreground
from components.data.motion.blobs import Blob, group_blobs, mask_blobs
from components.data.motion.camera import (
    MAX_STATIC_SHIFT,
    camera_compensated_blobs,
    camera_motion,
)
from components.data.motion.foreground import (
    changed_fraction,
    downscale,
    estimate_background,
    isolate_subject,
    subtract_background,
)
from components.data.motion.windows import boxes_around
from registry.findings import Finding
from registry.roles import DETECTORS
from registry.subjects import Box, Mask, Subjects, SubjectTrack
from registry.type_aliases import Array
from zoo.tracking.finders.motion.crop_notes import (
    LABELS_HINT,
    MOVING_CAMERA_NOTE,
    NOTHING_MOVES,
    UNSTEADY_NOTE,
    WHOLE_MASKS_HINT,
    describe_disturbances,
)
from zoo.tracking.finders.motion.intruders import remove_intruders
from zoo.tracking.finders.motion.subject_tracks import (
    MAX_PART_DISTANCE,
    Track,
    has_several_subjects,
    link_tracks,
    subject_length,
    track_boxes,
    typical_size,
)
from zoo.tracking.finders.subjects.find import describe_absence

MAX_STATIC_CHANGE = 0.2  # fraction of pixels that differ from the background under a static camera
MIN_SUBJECT_LENGTH = 30  # pixels of the original; shorter subjects get a warning
# Subject lengths per second, 90th percentile: a faster group of blobs is not one subject.
MAX_GROUP_SPEED = 5.0
MAX_JUMP_FRACTION = 0.1  # of the frames; with more jumps, they were picked from a longer recording
# In a typical frame of a crowd or of leaves in the wind: the number of blobs, and the fraction of
# the width that they span.
MIN_BUSY_BLOBS, MIN_BUSY_SPAN = 8, 0.85
MIN_BUSY_CHANGE = 0.1  # of the pixels; specks of bedding change far fewer
MAX_LOCATED_LENGTH = 1.5  # of a crop's side; a larger blob in a picture is a change of scene
STAYS_IN_PLACE = Finding(
    "static_crop",
    "the subject stays within one crop, so the crop is static. Its masks lack the parts that rest. "
    + WHOLE_MASKS_HINT,
    "info",
)


@dataclass
class _Detections:
    """What differs from the background in each frame.

    Attributes:
        blobs: by frame, largest first.
        masks, gains: by frame, the foreground mask and the brightness gain; both are empty if the
            frames were aligned.
        occluders: by frame, shadows and intruders, which may hide a subject.
        intruders: by frame, what reaches in from the border.
    """

    blobs: list[list[Blob]] = field(default_factory=list)
    masks: list[Mask] = field(default_factory=list)
    gains: list[float] = field(default_factory=list)
    occluders: dict[int, list[Blob]] = field(default_factory=dict)
    intruders: dict[int, list[Blob]] = field(default_factory=dict)


@DETECTORS.register_module("detectors/motion")
class Motion:
    """Finds the subjects that differ from the median of the frames, without a network.

    It is meant for a static camera, and follows several subjects while they stay apart. Changes of
    light, soft shadows and things that reach in from the border are not subjects. If the camera
    moves, it aligns neighbouring frames and follows one subject, which often fails.

    Args:
        min_frames: shorter tracks are dropped.

    Shapes:
        frames (H, W, 3) uint8 RGB -> Subjects
    Source: none
    """

    def __init__(self, *, min_frames: int = 16) -> None:
        self.min_frames = min_frames

    def find(self, recording: Recording) -> Subjects:
        """Return the subjects; the notes name the frames in which a crop is unsure.

        Raises:
            ValueError: the frames differ in size.
        """
        analysis = analyze(recording)
        if not analysis.has_one_size:
            raise ValueError(
                "the images have different sizes, so they are not frames of one recording. To use "
                "whole images, give `predict` --no-crop, or `prepare video` --set autocrop=false."
            )
        samples = analysis.samples
        fps = recording.fps
        background, threshold = estimate_background(samples)
        change = changed_fraction(samples, background)
        changes_much = change > MAX_STATIC_CHANGE
        # Aligning helps only if distant frames have something in common.
        is_static = not changes_much or camera_motion(samples) <= MAX_STATIC_SHIFT
        is_unsteady = changes_much and is_static  # as when frames have too little in common
        notes: list[str] = [] if is_static else [MOVING_CAMERA_NOTE]
        if is_static:
            found = _subtract(recording, background, threshold)
        else:
            found = _Detections(list(camera_compensated_blobs(analysis.small, fps)))
        if not any(found.blobs):
            if found.occluders:
                note = "only light and shadows change in it, so the whole image is used."
            else:
                note = UNSTEADY_NOTE if is_unsteady else NOTHING_MOVES
            return Subjects(notes=[*notes, note])
        size = background.shape[1], background.shape[0]
        tracks, multiple = _link(found, fps, is_static)
        min_frames = min(self.min_frames, recording.num_frames)
        tracks = [track for track in tracks if len(track.blobs) >= min_frames]
        if not tracks:
            note = (
                f"no subject is visible for {self.min_frames} frames, so the whole image is used."
            )
            return Subjects(notes=[*notes, note])
        is_busy = not multiple and change > MIN_BUSY_CHANGE and _is_busy(found.blobs, size[0])
        doubt = "things move all over the image" if is_busy else ""
        crops = [
            track_boxes(track, size, fps, recording.search.crop_scale, not multiple)
            for track in tracks
        ]
        if not multiple and min(boxes[0, 2] for boxes in crops) > 0.9 * max(size):
            note = "the subject fills the image, so the whole image is used."
            return Subjects(
                notes=[*notes, UNSTEADY_NOTE if is_unsteady else note],
                doubt=doubt,
                fills_image=True,
                scene=inpaint_foreground(background, samples) if is_static else None,
            )
        scale = analysis.small.scale
        erase = partial(isolate_subject, background=background, threshold=threshold)
        subjects = [
            SubjectTrack(
                start=track.start,
                boxes=scale
                * np.array([blob[:4] if blob else [np.nan] * 4 for blob in track.blobs]),
                masks=_cut_masks(track, found.masks, scale),
                crops=scale * boxes,
                erase_others=partial(erase, subjects=track.blobs) if multiple else None,
            )
            for track, boxes in zip(tracks, crops)
        ]
        if multiple:
            notes.append(_describe_several(tracks, recording.num_frames))
        else:
            notes += describe_absence(subjects, recording.num_frames, bool(found.occluders))
        notes += _describe_size(tracks, scale)
        if not multiple and not any(np.ptp(boxes, axis=0).any() for boxes in crops):
            background = inpaint_foreground(background, samples)
            notes.append(STAYS_IN_PLACE)
        unsure = [t for pair in zip(tracks, crops) for t in _find_unsure(*pair, found.occluders)]
        scene = background if is_static else None
        return Subjects(
            tracks=subjects,
            notes=notes + describe_disturbances(found.gains, found.intruders, unsure),
            doubt=doubt,
            has_rough_masks=True,
            scene=scene,
            locate=partial(_locate, scene=scene, threshold=threshold, side=crops[0][0, 2]),
        )


def _subtract(recording: Recording, background: Array, threshold: float) -> _Detections:
    found = _Detections()
    reference = squeeze_gray(background)
    small = analyze(recording).small
    for t, frame in enumerate(small.iter_gray_or_rgb()):
        foreground = subtract_background(frame, reference, threshold)
        found.blobs.append(mask_blobs(foreground.mask))
        found.masks.append(Mask(foreground.mask))
        found.gains.append(float(foreground.gain.max()))
        if foreground.shadows:
            found.occluders[t] = foreground.shadows
    found.intruders = remove_intruders(found.blobs, small, background, threshold, recording.fps)
    for t, blobs in found.intruders.items():
        found.occluders.setdefault(t, []).extend(blobs)
    return found


def _link(found: _Detections, fps: float, is_static: bool) -> tuple[list[Track], bool]:
    """Return the tracks, and whether several subjects move at a time."""
    detections = found.blobs
    patience = max(round(0.5 * fps), 2)
    multiple = is_static and has_several_subjects(detections, patience)
    if is_static and not multiple:  # each subject may consist of several blobs
        max_distance = MAX_PART_DISTANCE * typical_size(detections)[0]
        grouped = [group_blobs(blobs, max_distance) for blobs in detections]
        if multiple := has_several_subjects(grouped, patience, MAX_GROUP_SPEED / fps):
            detections = grouped
    return link_tracks(detections, multiple, patience, found.occluders), multiple


def _is_busy(detections: Sequence[Sequence[Blob]], width: int) -> bool:
    """Return whether most frames have many blobs, from one side to the other."""
    is_busy = (
        len(blobs) >= MIN_BUSY_BLOBS
        and max(b.left + b.width for b in blobs) - min(b.left for b in blobs)
        > MIN_BUSY_SPAN * width
        for blobs in detections
    )
    return 2 * sum(is_busy) > len(detections)


def _cut_masks(track: Track, masks: Sequence[Mask], scale: float) -> list[Mask | None]:
    """Return the foreground within each of a track's boxes; nothing if there are no masks."""
    cut: list[Mask | None] = []
    for blob, mask in zip(track.blobs, masks[track.start :]):
        if blob is None:
            cut.append(None)
            continue
        left, top, width, height = blob[:4]
        window = scale * left, scale * top, scale * width, scale * height
        cut.append(Mask(mask.pixels[top : top + height, left : left + width], window))
    return cut


def _locate(picture: Array, scene: Array | None, threshold: float, side: float) -> Box | None:
    """Return a box centred on the largest blob by which ``picture`` differs from ``scene``."""
    small = downscale(picture)
    if scene is None or small.shape != scene.shape:
        return None
    blobs = mask_blobs(subtract_background(small, scene, threshold).mask)
    if not blobs or max(blobs[0].width, blobs[0].height) >= MAX_LOCATED_LENGTH * side:
        return None
    blob = blobs[0]
    scale = picture.shape[1] / small.shape[1]
    box = boxes_around(np.array([blob.x, blob.y]) + 0.5, np.array([blob.width, blob.height]))
    return tuple((scale * box).tolist())


def _find_unsure(track: Track, crops: Array, occluders: Mapping[int, Sequence[Blob]]) -> list[int]:
    """Return the frames in which a crop is interpolated behind an occluder, or jumps."""
    unsure = [t for t, blob in enumerate(track.blobs, track.start) if not blob and t in occluders]
    steps = np.abs(np.diff(crops[:, :2], axis=0)).max(axis=1)
    jumps = np.flatnonzero(steps > crops[0, 2] / 2) + 1
    if len(jumps) < MAX_JUMP_FRACTION * len(steps):
        unsure += (track.start + jumps).tolist()
    return unsure


def _describe_several(tracks: Sequence[Track], num_frames: int) -> str:
    tracks_per_frame = sum(len(track.blobs) for track in tracks) / num_frames
    num_merged = sum(track.merged for track in tracks)
    return (
        f"about {max(round(tracks_per_frame), 2)} subjects move at a time. Each is a separate "
        f"clip while it stays apart from the others: {len(tracks)} clips, {num_merged} of "
        "which end where two meet." + (f" {LABELS_HINT}" if num_merged else "")
    )


def _describe_size(tracks: Sequence[Track], scale: float) -> list[str]:
    """Return a note on a subject that is too small; `scale` gives original pixels."""
    length = scale * float(np.median([subject_length(track) for track in tracks]))
    if length >= MIN_SUBJECT_LENGTH:
        return []
    return [
        f"the subject is only {length:.0f} pixels long: limbs cannot be told apart. Record from "
        "closer, or at a higher resolution."
    ]
