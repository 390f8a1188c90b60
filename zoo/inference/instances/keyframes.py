"""Spare the detector most frames of a single animal: detect it in some, and interpolate between."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import numpy as np
from numpy.typing import NDArray

Array = NDArray[Any]

MIN_SCORE = 0.4  # of a detection to interpolate from
MAX_SHIFT = 0.3  # between two keyframes, in sides of a crop
MIN_RELATIVE_SCORE = 0.9  # of the keypoints in an interpolated crop, to those in the keyframes


def detect_in_keyframes(
    detect: Callable[[int], Array], num_frames: int
) -> tuple[list[Array], Array]:
    """Detect in the first and the last frame, and bisect wherever a straight path is in doubt.

    Args:
        detect: given a frame's index, returns its detections (N, 4) as ``CenterNet.detect`` does.
        num_frames: T, at least 1.

    Returns:
        The detections of each frame, and (T,) whether it is a keyframe.
    """
    keyframes = {t: detect(t) for t in {0, num_frames - 1}}
    between: dict[int, Array] = {}
    spans = [(0, num_frames - 1)]
    while spans:
        first, last = spans.pop()
        if last - first < 2:
            continue
        if _is_steady(keyframes[first], keyframes[last]):
            start = keyframes[first][:1]
            step = (keyframes[last][:1] - start) / (last - first)
            between |= {t: start + (t - first) * step for t in range(first + 1, last)}
        else:
            middle = (first + last) // 2
            keyframes[middle] = detect(middle)
            spans += (first, middle), (middle, last)
    found, frames = keyframes | between, range(num_frames)
    return [found[t] for t in frames], np.array([t in keyframes for t in frames])


def find_missed_frames(scores: Array, is_keyframe: Array) -> Array:
    """Return the frames whose interpolated crop may have missed the animal.

    Args:
        scores: (T,) the mean score of each frame's keypoints; 0 if it has none.
        is_keyframe: (T,) from :func:`detect_in_keyframes`.
    """
    frames = np.arange(len(scores))
    expected = np.interp(frames, frames[is_keyframe], scores[is_keyframe])
    return np.flatnonzero(~is_keyframe & (scores <= MIN_RELATIVE_SCORE * expected))


def _is_steady(first: Array, last: Array) -> bool:
    """Return whether two frames each have one clear detection, at nearly the same place."""
    if any(np.count_nonzero(found[:, 3] >= MIN_SCORE) != 1 for found in (first, last)):
        return False
    return bool(np.hypot(*(first[0, :2] - last[0, :2])) <= MAX_SHIFT * first[0, 2])
