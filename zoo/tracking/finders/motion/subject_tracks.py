"""Link the blobs of consecutive frames into the tracks of subjects, and place their crops.

Sizes are in pixels of the downscaled frames of `foreground`. A subject's length is the longer side
of its bounding box.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import numpy as np

from components.data.motion.blobs import (
    MIN_SUBJECT_AREA_RATIO,
    Blob,
    box_distance,
    group_blobs,
)
from components.data.motion.windows import boxes_around, smooth
from registry.assignment import match
from registry.type_aliases import Array

# In subject lengths: blobs of one subject, such as shirt and trousers, are no farther apart.
MAX_PART_DISTANCE = 0.3
# Pixels around a subject. Tails, legs and antennae are thinner than a downscaled pixel, so only the
# body of a small animal is detected.
MIN_MARGIN = 5
# Subject lengths per second, 97th percentile. People, mice and flies stay below 3. In nine talking
# heads, where the blob jumps between the mouth and the eyes, it is 10 and more.
MIN_JUMP_SPEED = 6.0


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


def subject_length(track: Track) -> float:
    """Return the 75th percentile of a track's blob lengths."""
    return float(np.percentile([max(b.width, b.height) for b in track.blobs if b], 75))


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
            for row, column in zip(*match(distances)):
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
    length, num_frames = subject_length(track), len(track.blobs)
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
    smoothed = smooth(path, max(0.3 * fps, 0.5))
    return _clamp_squares(path + np.clip(smoothed - path, -side / 16, side / 16), side, size)


def _clamp_squares(
    centers: Array, side: float, size: tuple[int, int], max_shift: float = 1 / 16
) -> Array:
    """Return squares around points, shifted into the frame by at most `max_shift` of their side."""
    side = min(side, float(max(size)))
    max_center = np.maximum(np.array(size) - side / 2, side / 2)
    shift = np.clip(centers, side / 2, max_center) - centers
    shift = np.clip(shift, -side * max_shift, side * max_shift)
    return boxes_around(centers + shift, np.array([side]))
