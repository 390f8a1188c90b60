"""Track the moving subjects of a recording, and compute a square crop that follows each.

Unless stated otherwise, sizes are in pixels of the downscaled frames of `foreground`. A subject's
length is the longer side of its bounding box.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

import numpy as np

from components.data.media.grayscale import squeeze_gray
from components.data.media.resize import DEFAULT_CROP_SCALE
from components.data.motion.background import inpaint_foreground
from components.data.motion.blobs import (
    Blob,
    group_blobs,
    mask_blobs,
)
from components.data.motion.camera import MAX_STATIC_SHIFT, camera_compensated_blobs, camera_motion
from components.data.motion.crop_boxes import track_boxes
from components.data.motion.crop_notes import (
    LABELS_HINT,
    UNSTEADY_NOTE,
    describe_disturbances,
    format_frames,
)
from components.data.motion.foreground import (
    changed_fraction,
    estimate_background,
    sample_frames,
    subtract_background,
)
from components.data.motion.frame_cache import DownscaledFrames
from components.data.motion.intruders import remove_intruders
from components.data.motion.lighting import equalize_brightness
from components.data.motion.subject_tracks import (
    MAX_PART_DISTANCE,
    Track,
    has_several_subjects,
    link_tracks,
    subject_length,
    typical_size,
)
from registry.type_aliases import Array

MAX_STATIC_CHANGE = 0.2  # fraction of pixels that differ from the background under a static camera
MIN_SUBJECT_LENGTH = 30  # pixels of the original; shorter subjects get a warning
# Subject lengths per second, 90th percentile: a faster group of blobs is not one subject.
MAX_GROUP_SPEED = 5.0
MAX_JUMP_FRACTION = 0.1  # of the frames; with more jumps, they were picked from a longer recording


class Crop(NamedTuple):
    """The crops of one track.

    Attributes:
        start: number of the first frame.
        boxes: (T, 4) squares in original pixels.
        blobs: with several subjects, this one's blob in each frame, in downscaled pixels.
    """

    start: int
    boxes: Array
    blobs: list[Blob | None] | None = None


class AutocropResult(NamedTuple):
    """The result of `autocrop`.

    Attributes:
        crops: one per track; None if the whole frame should be used.
        notes: warnings for the user.
        frames: number of frames.
        scene: the downscaled background (h, w, 3) of the whole frame; None if the camera moves.
        threshold: the difference from it above which a pixel is foreground.
        fills_image: whether there are no crops because the subject is that large.
    """

    crops: list[Crop] | None
    notes: list[str]
    frames: int
    scene: Array | None = None
    threshold: float = 0.0
    fills_image: bool = False


def autocrop(
    read: Callable[[], Iterable[Array]],
    fps: float,
    crop_scale: float = DEFAULT_CROP_SCALE,
    min_frames: int = 16,
) -> AutocropResult:
    """Find the moving subjects of a recording, and the square crops that follow them.

    Changes of light, soft shadows and things that reach in from the border are not subjects. The
    notes name the frames in which a crop is unsure.

    Args:
        read: returns a new iterator over the frames, (H, W, 3) uint8 RGB or (H, W) gray; it is
            called once, unless the downscaled frames do not fit into a temporary file.
        fps: frames per second.
        crop_scale: side of the squares in subject lengths.
        min_frames: shorter tracks are dropped.
    """
    with contextlib.closing(DownscaledFrames(read)) as frames:
        return _autocrop(frames, fps, crop_scale, min_frames)


def _autocrop(
    frames: DownscaledFrames, fps: float, crop_scale: float, min_frames: int
) -> AutocropResult:
    samples, num_frames = sample_frames(frames.iter_gray_or_rgb())
    if not num_frames:
        return AutocropResult(None, [], 0)
    samples = equalize_brightness(samples)
    background, threshold = estimate_background(samples)
    may_move = changed_fraction(samples, background) > MAX_STATIC_CHANGE
    shift = camera_motion(samples) if may_move else 0.0
    is_static, notes = shift <= MAX_STATIC_SHIFT, []
    if not is_static:
        notes.append(
            f"the camera moves, by {100 * shift:.0f} % of the image's width. Subjects are then "
            "harder to find, and methods that learn a background expect a static camera. "
            + LABELS_HINT
        )
    is_unsteady = may_move and is_static  # as when frames have too little in common to be aligned
    gains: list[float] = []
    occluders: dict[int, list[Blob]] = {}
    intruders: dict[int, list[Blob]] = {}
    if is_static:
        detections, reference = [], squeeze_gray(background)
        for t, frame in enumerate(frames.iter_gray_or_rgb()):
            foreground = subtract_background(frame, reference, threshold)
            detections.append(mask_blobs(foreground.mask))
            gains.append(float(foreground.gain.max()))
            if foreground.shadows:
                occluders[t] = foreground.shadows
        intruders = remove_intruders(detections, frames, background, threshold, fps)
        for t, blobs in intruders.items():
            occluders.setdefault(t, []).extend(blobs)
    else:
        detections = list(camera_compensated_blobs(frames, fps))
    if not any(detections):
        moves = "only light and shadows change" if occluders else "nothing moves"
        note = f"{moves} in it, so the whole image is used."
        notes.append(UNSTEADY_NOTE if is_unsteady and not occluders else note)
        return AutocropResult(None, notes, num_frames)
    size = background.shape[1], background.shape[0]
    patience = max(round(0.5 * fps), 2)
    multiple = is_static and has_several_subjects(detections, patience)
    if is_static and not multiple:  # each subject may consist of several blobs
        max_distance = MAX_PART_DISTANCE * typical_size(detections)[0]
        grouped = [group_blobs(blobs, max_distance) for blobs in detections]
        if multiple := has_several_subjects(grouped, patience, MAX_GROUP_SPEED / fps):
            detections = grouped
        del grouped  # as large as the detections
    tracks = link_tracks(detections, multiple, patience, occluders)
    tracks = [track for track in tracks if len(track.blobs) >= min(min_frames, num_frames)]
    if not tracks:
        notes.append(f"no subject is visible for {min_frames} frames, so the whole image is used.")
        return AutocropResult(None, notes, num_frames)
    crops = []
    for track in tracks:
        boxes = track_boxes(track, size, fps, crop_scale, not multiple)
        crops.append(Crop(track.start, boxes, track.blobs if multiple else None))
    if not multiple and min(crop.boxes[0, 2] for crop in crops) > 0.9 * max(size):
        note = "the subject fills the image, so the whole image is used."
        notes.append(UNSTEADY_NOTE if is_unsteady else note)
        inpainted = inpaint_foreground(background, samples) if is_static else None
        return AutocropResult(None, notes, num_frames, inpainted, fills_image=True)
    notes += _describe_tracks(tracks, multiple, num_frames, frames.scale, bool(occluders))
    if not multiple and not any(np.ptp(crop.boxes, axis=0).any() for crop in crops):
        background = inpaint_foreground(background, samples)
        notes.append(
            "the subject stays within one crop, so the crop is static. To see more around it, "
            "prepare with --set crop_scale=3."
        )
    unsure = [t for pair in zip(tracks, crops) for t in _find_unsure(*pair, occluders)]
    notes += describe_disturbances(gains, intruders, unsure)
    crops = [crop._replace(boxes=crop.boxes * frames.scale) for crop in crops]
    return AutocropResult(crops, notes, num_frames, background if is_static else None, threshold)


def _find_unsure(track: Track, crop: Crop, occluders: Mapping[int, Sequence[Blob]]) -> list[int]:
    """Return the frames in which a crop is interpolated behind an occluder, or jumps."""
    unsure = [t for t, blob in enumerate(track.blobs, track.start) if not blob and t in occluders]
    steps = np.abs(np.diff(crop.boxes[:, :2], axis=0)).max(axis=1)
    jumps = np.flatnonzero(steps > crop.boxes[0, 2] / 2) + 1
    if len(jumps) < MAX_JUMP_FRACTION * len(steps):
        unsure += (track.start + jumps).tolist()
    return unsure


def _describe_tracks(
    tracks: Sequence[Track], multiple: bool, num_frames: int, scale: float, is_disturbed: bool
) -> list[str]:
    """Return notes on the number, coverage and size of tracks; `scale` gives original pixels."""
    notes = []
    tracks_per_frame = sum(len(track.blobs) for track in tracks) / num_frames
    if multiple:
        num_merged = sum(track.merged for track in tracks)
        notes.append(
            f"about {max(round(tracks_per_frame), 2)} subjects move at a time. Each is a separate "
            f"clip while it stays apart from the others: {len(tracks)} clips, {num_merged} of "
            "which end where two meet." + (f" {LABELS_HINT}" if num_merged else "")
        )
    elif (uncovered := 1 - tracks_per_frame) > 0.02 or (uncovered and is_disturbed):
        left_out = np.ones(num_frames, bool)
        for track in tracks:
            left_out[track.start : track.start + len(track.blobs)] = False
        notes.append(
            f"no subject is visible in {100 * uncovered:.2g} % of the frames; they are left out: "
            f"{format_frames(np.flatnonzero(left_out))}."
        )
    length = scale * float(np.median([subject_length(track) for track in tracks]))
    if length < MIN_SUBJECT_LENGTH:
        notes.append(
            f"the subject is only {length:.0f} pixels long: limbs cannot be told apart. Record "
            "from closer, or at a higher resolution."
        )
    return notes
