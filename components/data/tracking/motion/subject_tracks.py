"""Link the blobs of consecutive frames into the tracks of one or several subjects.

Sizes are in pixels of the downscaled frames of `foreground`. A subject's length is the longer side
of its bounding box.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

import numpy as np

from components.data.tracking.motion.blobs import (
    MIN_SUBJECT_AREA_RATIO,
    Blob,
    box_distance,
    group_blobs,
)
from registry.assignment import match

# In subject lengths: blobs of one subject, such as shirt and trousers, are no farther apart.
MAX_PART_DISTANCE = 0.3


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
