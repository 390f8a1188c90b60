"""Detect a single animal on keyframes, and interpolate its crops between them."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np

from registry.instances import Detections
from registry.thresholds import PredictThresholds
from zoo.recordings.frame import Array


def detect_in_keyframes(
    detect: Callable[[int], Detections], num_frames: int, thresholds: PredictThresholds
) -> tuple[list[Detections], Array]:
    """Detect in the first and the last frame, and bisect wherever a straight path is in doubt.

    Args:
        detect: given a frame's index, returns its detections.
        num_frames: T, at least 1.
        thresholds: those of the model.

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
        if _is_stable(keyframes[first], keyframes[last], thresholds):
            path = _interpolate(keyframes[first], keyframes[last], last - first)
            between |= {first + i: path[i - 1 : i] for i in range(1, last - first)}
        else:
            middle = (first + last) // 2
            keyframes[middle] = detect(middle)
            spans += (first, middle), (middle, last)
    found, frames = keyframes | between, range(num_frames)
    return [found[t] for t in frames], np.array([t in keyframes for t in frames])


def find_missed_frames(scores: Array, is_keyframe: Array, score_ratio: float) -> Array:
    """Return the frames whose interpolated crop may have missed the animal.

    Args:
        scores: (T,) the mean score of each frame's keypoints; 0 if it has none.
        is_keyframe: (T,) from :func:`detect_in_keyframes`.
        score_ratio: a frame is missed at or below this share of the keyframes' scores.
    """
    frames = np.arange(len(scores))
    expected = np.interp(frames, frames[is_keyframe], scores[is_keyframe])
    return np.flatnonzero(~is_keyframe & (scores <= score_ratio * expected))


def _is_stable(first: Detections, last: Detections, thresholds: PredictThresholds) -> bool:
    """Return whether two frames each have one clear detection, at nearly the same place."""
    min_score, max_shift = thresholds.keyframe_min_score, thresholds.keyframe_max_shift
    if any(np.count_nonzero(found.scores >= min_score) != 1 for found in (first, last)):
        return False
    return bool(np.hypot(*(first.centers[0] - last.centers[0])) <= max_shift * first.sides[0])


def _interpolate(first: Detections, last: Detections, span: int) -> Detections:
    """Return a row for each frame between the best detections of two that are ``span`` apart."""
    steps = np.arange(1, span, dtype=np.float32)

    def line(start: Array, end: Array) -> Array:
        values: Array = start[0] + np.multiply.outer(steps, (end[0] - start[0]) / np.float32(span))
        return values

    centers, sides = line(first.centers, last.centers), line(first.sides, last.sides)
    return Detections(centers, sides, line(first.scores, last.scores))
