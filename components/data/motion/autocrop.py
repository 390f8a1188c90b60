"""Track the moving subjects of a recording, and compute a square crop that follows each.

Unless stated otherwise, sizes are in pixels of the downscaled frames of `foreground`. A subject's
length is the longer side of its bounding box.
"""

from __future__ import annotations

import contextlib
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import cv2
import numpy as np
from numpy.typing import NDArray

from components.data.media.resize import DEFAULT_CROP_SCALE
from components.data.motion.background import inpaint_foreground
from components.data.motion.crop_notes import (
    LABELS_HINT,
    UNSTEADY_NOTE,
    describe_disturbances,
    format_frames,
)
from components.data.motion.foreground import (
    MAX_STATIC_SHIFT,
    MIN_SUBJECT_AREA_RATIO,
    Blob,
    box_distance,
    camera_compensated_blobs,
    camera_motion,
    changed_fraction,
    estimate_background,
    group_blobs,
    mask_blobs,
    sample_frames,
    subtract_background,
)
from components.data.motion.frame_cache import DownscaledFrames
from components.data.motion.intruders import remove_intruders
from components.data.motion.lighting import equalize_brightness

Array = NDArray[Any]

MAX_STATIC_CHANGE = 0.2  # fraction of pixels that differ from the background under a static camera
MIN_SUBJECT_LENGTH = 30  # pixels of the original; shorter subjects get a warning
# Pixels around a subject. Tails, legs and antennae are thinner than a downscaled pixel, so only the
# body of a small animal is detected.
MIN_MARGIN = 5
# In subject lengths: blobs of one subject, such as shirt and trousers, are no farther apart.
MAX_PART_DISTANCE = 0.3
# Subject lengths per second, 90th percentile: a faster group of blobs is not one subject.
MAX_GROUP_SPEED = 5.0
# Subject lengths per second, 97th percentile. People, mice and flies stay below 3. In nine talking
# heads, where the blob jumps between the mouth and the eyes, it is 10 and more.
MIN_JUMP_SPEED = 6.0
MAX_JUMP_FRACTION = 0.1  # of the frames; with more jumps, they were picked from a longer recording


@dataclass(eq=False)
class Track:
    """One subject, from the first to the last frame in which it was detected.

    Attributes:
        start: number of the first frame.
        blobs: one per frame; None where the subject was briefly lost.
        merged: the track ended because the subject touched another one.
        missed: frames since the last detection in which nothing hid the subject's place.
    """

    start: int
    blobs: list[Blob | None]
    merged: bool = False
    missed: int = 0

    @property
    def last(self) -> Blob:
        """The most recent detection."""
        return next(blob for blob in reversed(self.blobs) if blob)


def has_several_subjects(
    detections: Sequence[Sequence[Blob]], patience: int, max_speed: float = math.inf
) -> bool:
    """Return whether several subjects move, rather than one that is detected as several blobs.

    Subjects persist and travel farther than their own length; fragments flicker in one place.

    Args:
        detections: the blobs of each frame, largest first.
        patience: frames for which a subject may be lost.
        max_speed: limit of a subject's speed at its 90th percentile, in lengths per frame.
    """
    length, area = typical_size(detections)
    blob_counts, has_distant_blob = [], []
    for blobs in filter(None, detections):
        large = [blob for blob in blobs if blob.area >= MIN_SUBJECT_AREA_RATIO * area]
        blob_counts.append(len(large))
        has_distant_blob.append(any(box_distance(large[0], other) > length for other in large))
    histogram = np.bincount(blob_counts, minlength=3)
    if np.mean(has_distant_blob) < 0.3 and np.max(histogram[2:]) < 0.6 * len(blob_counts):
        return False
    tracks = [t for t in link_tracks(detections, True, patience) if len(t.blobs) > patience]
    num_persistent = sum(len(track.blobs) for track in tracks)
    num_travelling = 0
    for track, is_attached in zip(tracks, _find_attached(tracks, MAX_PART_DISTANCE * length)):
        path = np.array([(b.x, b.y, max(b.width, b.height)) for b in track.blobs if b])
        track_length = np.median(path[:, 2])
        steps = np.hypot(*np.diff(path[:, :2], axis=0).T)
        travels = np.ptp(path[:, :2], axis=0).max() > track_length
        if travels and np.percentile(steps, 90) < max_speed * track_length and not is_attached:
            num_travelling += len(track.blobs)
    return num_persistent > 0.8 * sum(blob_counts) and num_travelling > 0.5 * num_persistent


def _find_attached(tracks: Sequence[Track], max_distance: float) -> list[bool]:
    """Return which tracks move along with an adjacent one, as trousers do with a shirt.

    Args:
        tracks: ordered by their first frame.
        max_distance: pixels between adjacent boxes.
    """
    missing = (np.nan,) * len(Blob._fields)
    paths = [np.array([blob or missing for blob in track.blobs], float) for track in tracks]
    attached = [False] * len(tracks)
    for i, first in enumerate(tracks):
        end = first.start + len(first.blobs)
        for j in range(i + 1, len(tracks)):
            start = tracks[j].start
            if start >= end:
                break
            a, b = paths[i][start - first.start :], paths[j][: end - start]
            a = a[: len(b)]
            both_detected = ~np.isnan(a[:, 0] + b[:, 0])
            a, b = a[both_detected], b[both_detected]
            if not len(a):
                continue
            offsets = a[:, :2] - b[:, :2]
            gaps = np.maximum(offsets - b[:, 2:4], -offsets - a[:, 2:4]).clip(0)
            is_adjacent = np.median(np.hypot(*gaps.T)) <= max_distance
            absolute_range = np.ptp(a[:, 4:6], axis=0).max()
            relative_range = np.ptp(a[:, 4:6] - b[:, 4:6], axis=0).max()
            if is_adjacent and relative_range < absolute_range / 2:
                for k in (i, j):
                    attached[k] |= 2 * len(a) > len(paths[k])
    return attached


def typical_size(detections: Sequence[Sequence[Blob]]) -> tuple[float, float]:
    """Return the median length and area of each frame's largest blob."""
    largest = [blobs[0] for blobs in detections if blobs]
    length = np.median([max(blob.width, blob.height) for blob in largest])
    return float(length), float(np.median([blob.area for blob in largest]))


def link_tracks(
    detections: Sequence[Sequence[Blob]],
    multiple: bool,
    patience: int,
    occluders: Mapping[int, Sequence[Blob]] | None = None,
) -> list[Track]:
    """Link blobs from frame to frame into tracks, ordered by their first frame.

    Args:
        detections: the blobs of each frame, largest first.
        multiple: track every large blob; otherwise only the largest group of blobs.
        patience: frames for which a subject may be lost.
        occluders: by frame, regions that may hide a subject; its track waits while they do.
    """
    length, area = typical_size(detections)
    active: list[Track] = []
    finished: list[Track] = []
    for t, blobs in enumerate(detections):
        candidates = blobs if multiple else group_blobs(blobs, length)[:1]
        subjects = [blob for blob in candidates if blob.area >= MIN_SUBJECT_AREA_RATIO * area]
        matches = {}  # index of the subject, by index of the active track
        if active and subjects:
            distances = np.array(
                [[np.hypot(k.last.x - b.x, k.last.y - b.y) for b in subjects] for k in active]
            )
            for row, column in _match_nearest(distances):
                if distances[row, column] < max(length, 10) or not multiple:
                    matches[row] = column
        owners = {column: row for row, column in matches.items()}
        for row, track in enumerate(active):
            if row in matches:
                track.blobs.append(subjects[matches[row]])
                track.missed = 0
                continue
            # if another track's blob has grown over this one's last position, the two have merged
            for column, blob in enumerate(subjects):
                has_grown = blob.area > 1.4 * track.last.area
                overlaps = box_distance(track.last, blob) == 0
                if multiple and column in owners and overlaps and has_grown:
                    track.merged = active[owners[column]].merged = True
            hiding = occluders.get(t, ()) if occluders else ()
            track.missed += not any(box_distance(track.last, b) < length / 2 for b in hiding)
            track.blobs.append(None)
        ended = [track for track in active if track.merged]
        ended += [k for k in active if not k.merged and k.missed >= patience]
        finished += ended
        active = [track for track in active if track not in ended]
        active += [
            Track(t, [blob])
            for column, blob in enumerate(subjects)
            if column not in owners and not (multiple and blob.area > 1.6 * area)
        ]
    for track in finished + active:
        while track.blobs[-1] is None:
            track.blobs.pop()
    return sorted(finished + active, key=lambda track: track.start)


def _match_nearest(distances: Array) -> Iterable[tuple[int, int]]:
    """Return the pairs (row, column) with the least total distance."""
    if distances.shape == (1, 1):
        return [(0, 0)]
    from scipy.optimize import linear_sum_assignment  # a slow import, which one subject can spare

    return zip(*linear_sum_assignment(np.minimum(distances, 1e3)))


def track_boxes(
    track: Track, size: tuple[int, int], fps: float, crop_scale: float, is_only_subject: bool
) -> Array:
    """Return the square crops of a track, (T, 4) left, top, width, height.

    The crop is static if that keeps the subject near its center. Otherwise it follows a smoothed
    path with a constant side, and may extend beyond the frame.

    Args:
        track: of T frames.
        size: (width, height) of the downscaled frames.
        fps: frames per second.
        crop_scale: side of the square in subject lengths; a small subject gets a little more.
        is_only_subject: nothing else moves; a small blob that stays in one place is then taken for
            a part of a larger subject.
    """
    detected = [t for t, blob in enumerate(track.blobs) if blob]
    blobs = np.array([track.blobs[t] for t in detected], float)
    length, num_frames = _subject_length(track), len(track.blobs)
    low, high = blobs[:, :2].min(axis=0), (blobs[:, :2] + blobs[:, 2:4]).max(axis=0)
    extent = float((high - low).max())
    static_center = np.broadcast_to((low + high) / 2, (num_frames, 2))
    side = max(crop_scale * length, length + 2 * MIN_MARGIN)
    centers = blobs[:, 4:6]  # not those of the boxes, which a tail would shift
    path = np.stack(
        [np.interp(np.arange(num_frames), detected, axis) for axis in centers.T], axis=1
    )
    steps = np.hypot(*np.diff(path, axis=0, prepend=path[:1]).T)
    median_step, long_step = np.percentile(steps, (50, 97))
    # Frames sampled from a long recording jump too. But then the median step is also long, or the
    # blob keeps its size, unlike one that alternates between a mouth and a head.
    min_length, max_length = np.percentile(blobs[:, 2:4].max(axis=1), (10, 90))
    jumps = extent < 4 * length and long_step * fps > MIN_JUMP_SPEED * length
    jumps = jumps and long_step > 4 * median_step and max_length > 2 * min_length
    is_local_motion = length < min(size) / 3 and np.ptp(centers, axis=0).max() < 2 * length
    if is_only_subject and (jumps or is_local_motion):
        # a waving hand, or a face whose mouth and eyes move in turn: show the whole person
        return _clamp_squares(static_center, max(side, 1.1 * extent, min(size) * 2 / 3), size, 1.0)
    if extent < 1.7 * length:
        return _clamp_squares(static_center, max(side, 1.1 * extent), size)
    sigma = max(0.3 * fps, 0.5)
    kernel = cv2.getGaussianKernel(2 * round(4 * sigma) + 1, sigma)
    smoothed = cv2.sepFilter2D(path, -1, np.ones(1), kernel, borderType=cv2.BORDER_REPLICATE)
    return _clamp_squares(path + np.clip(smoothed - path, -side / 16, side / 16), side, size)


def _subject_length(track: Track) -> float:
    """Return the 75th percentile of a track's blob lengths."""
    return float(np.percentile([max(b.width, b.height) for b in track.blobs if b], 75))


def _clamp_squares(
    centers: Array, side: float, size: tuple[int, int], max_shift: float = 1 / 16
) -> Array:
    """Return squares around points, shifted into the frame by at most `max_shift` of their side."""
    side = min(side, float(max(size)))
    max_center = np.maximum(np.array(size) - side / 2, side / 2)
    shift = np.clip(centers, side / 2, max_center) - centers
    corners = centers + np.clip(shift, -side * max_shift, side * max_shift) - side / 2
    return np.hstack((corners, np.full((len(centers), 2), side)))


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
    """

    crops: list[Crop] | None
    notes: list[str]
    frames: int
    scene: Array | None = None
    threshold: float = 0.0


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
        read: returns a new iterator over the frames (H, W, 3) uint8 RGB; it is called once, unless
            the downscaled frames do not fit into a temporary file.
        fps: frames per second.
        crop_scale: side of the squares in subject lengths.
        min_frames: shorter tracks are dropped.
    """
    with contextlib.closing(DownscaledFrames(read)) as frames:
        return _autocrop(frames, fps, crop_scale, min_frames)


def _autocrop(
    frames: DownscaledFrames, fps: float, crop_scale: float, min_frames: int
) -> AutocropResult:
    samples, num_frames = sample_frames(frames)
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
        detections = []
        for t, frame in enumerate(frames):
            foreground = subtract_background(frame, background, threshold)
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
        return AutocropResult(None, notes, num_frames, inpainted)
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
    length = scale * float(np.median([_subject_length(track) for track in tracks]))
    if length < MIN_SUBJECT_LENGTH:
        notes.append(
            f"the subject is only {length:.0f} pixels long: limbs cannot be told apart. Record "
            "from closer, or at a higher resolution."
        )
    return notes
