"""Spare a network the frames between keyframes, as the detector of a single animal is spared."""

import math
from collections.abc import Callable, Sequence
from itertools import pairwise

import numpy as np

from registry.instances import Detections
from registry.thresholds import PredictThresholds
from registry.type_aliases import Array


def bisect_frames[Found](
    compute: Callable[[list[int]], Sequence[Found]],
    fill: Callable[[int, int, Found, Found], Sequence[Found] | None],
    num_frames: int,
    interval: int,
) -> tuple[list[Found], Array]:
    """Compute evenly spaced keyframes, and fill each span between them, or else halve it.

    Args:
        compute: given the indices of some frames, returns their results.
        fill: given the indices of two keyframes and their results, returns those of the frames
            between them, or None.
        num_frames: T, at least 1. The first and the last frame are keyframes.
        interval: the most frames from one keyframe to the next.

    Returns:
        The result of each frame, and (T,) whether it is a keyframe.
    """
    count = math.ceil((num_frames - 1) / interval) + 1
    new = np.linspace(0, num_frames - 1, count).round().astype(int).tolist()
    spans, found, is_keyframe = list(pairwise(new)), dict[int, Found](), np.zeros(num_frames, bool)
    while new:
        found |= dict(zip(new, compute(new), strict=True))
        is_keyframe[new], new, halves = True, [], list[tuple[int, int]]()
        for first, last in (span for span in spans if span[1] - span[0] > 1):
            if (between := fill(first, last, found[first], found[last])) is None:
                new.append(middle := (first + last) // 2)
                halves += (first, middle), (middle, last)
            else:
                found |= dict(enumerate(between, first + 1))
        spans = halves
    return [found[t] for t in range(num_frames)], is_keyframe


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

    def fill(first: int, last: int, one: Detections, other: Detections) -> list[Detections] | None:
        if not _is_stable(one, other, thresholds):
            return None
        path = _interpolate(one, other, last - first)
        return [path[i : i + 1] for i in range(len(path))]

    return bisect_frames(lambda frames: list(map(detect, frames)), fill, num_frames, num_frames)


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
