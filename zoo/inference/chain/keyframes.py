"""Detect a single animal on keyframes, and interpolate its crops between them."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from registry.instances import Detections
from zoo.recordings.frame import Array

MIN_SCORE = 0.4  # of a detection to interpolate from
MAX_SHIFT = 0.3  # between two keyframes, in sides of a crop
MIN_RELATIVE_SCORE = 0.9  # of the keypoints in an interpolated crop, to those in the keyframes


def detect_in_keyframes(
    detect: Callable[[int], Detections], num_frames: int
) -> tuple[list[Detections], Array]:
    """Detect in the first and the last frame, and bisect wherever a straight path is in doubt.

    Args:
        detect: given a frame's index, returns its detections.
        num_frames: T, at least 1.

    Returns:
        The detections of each frame, and (T,) whether it is a keyframe.
    """
    keyframes = {t: detect(t) for t in {0, num_frames - 1}}
    between: dict[int, Detections] = {}
    spans = [(0, num_frames - 1)]
    while spans:
        first, last = spans.pop()
        if last - first < 2:
            continue
        if _is_steady(keyframes[first], keyframes[last]):
            path = _interpolate(keyframes[first], keyframes[last], last - first)
            between |= {first + i: path[i - 1 : i] for i in range(1, last - first)}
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


def _is_steady(first: Detections, last: Detections) -> bool:
    """Return whether two frames each have one clear detection, at nearly the same place."""
    if any(np.count_nonzero(found.scores >= MIN_SCORE) != 1 for found in (first, last)):
        return False
    return bool(np.hypot(*(first.centers[0] - last.centers[0])) <= MAX_SHIFT * first.sides[0])


def _interpolate(first: Detections, last: Detections, span: int) -> Detections:
    """Return a row for each frame between the best detections of two that are ``span`` apart."""
    steps = np.arange(1, span, dtype=np.float32)

    def line(start: Array, end: Array) -> Array:
        values: Array = start[0] + np.multiply.outer(steps, (end[0] - start[0]) / np.float32(span))
        return values

    centers, sides = line(first.centers, last.centers), line(first.sides, last.sides)
    return Detections(centers, sides, line(first.scores, last.scores))
