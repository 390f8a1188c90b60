"""Place the square crops of one track: static, or along a smoothed path.

Sizes are in pixels of the downscaled frames of `foreground`. A subject's length is the longer side
of its bounding box.
"""

from __future__ import annotations

import numpy as np

from components.data.tracking.motion.subject_tracks import (
    Track,
    subject_length,
)
from components.data.tracking.motion.windows import boxes_around, smooth
from registry.type_aliases import Array

# Pixels around a subject. Tails, legs and antennae are thinner than a downscaled pixel, so only the
# body of a small animal is detected.
MIN_MARGIN = 5
# Subject lengths per second, 97th percentile. People, mice and flies stay below 3. In nine talking
# heads, where the blob jumps between the mouth and the eyes, it is 10 and more.
MIN_JUMP_SPEED = 6.0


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
