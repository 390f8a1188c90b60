"""Find out how large the animals of a recording are, relative to those of the training frames."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, cast

import numpy as np

from zoo.inference.chain.detection import HIGH_SCORE, TopDown
from zoo.inference.chain.estimates import Estimates
from zoo.inference.chain.pose import PoseEstimator
from zoo.recordings.frame import Frame

if TYPE_CHECKING:
    from components.detectors.centernet import CenterNet

ZOOMS = (0.35, 0.5, 0.7, 1.4, 2.0, 2.8, 4.0)
NEAR_ZOOMS = (0.7, 1.4)  # at which most frames still score well, and only some points are wrong
FURTHER_ZOOMS = {0.35: 0.25, 4.0: 5.6, 5.6: 8.0, 8.0: 11.0}  # each is tried if its key is the best
MIN_NEAR_GAIN = 0.02  # of the score, for a near zoom; it must also halve the distance to 1
NUM_ZOOM_FRAMES = 6  # of a recording, on which the zooms are tried
MIN_ZOOM_GAIN = 1.3  # of the score, for another size than that of the training to be believed
MIN_MEASURED_SHARE = 0.95  # of the best score, for a zoom that was measured on the crops


def choose_zoom(detection: TopDown, pose: PoseEstimator, frames: Sequence[Frame]) -> float:
    """Return the zoom at which some frames score best.

    It is 1 unless another is clearly better, or the detector is made for any size.
    """
    if not frames or not (expected := detection.min_mean_score):
        return 1.0

    def rate(zoom: float) -> tuple[float, float]:
        return score_frames(detection, pose, frames, zoom), zoom

    unzoomed, _ = rate(1.0)
    if unzoomed >= expected and not detection.any_size:
        needed = max((1 + unzoomed) / 2, unzoomed + MIN_NEAR_GAIN)
        best_score, zoom = max(map(rate, NEAR_ZOOMS)) if needed < 1 else (0, 1.0)
        return zoom if best_score > needed else 1.0
    best_score, zoom = max(map(rate, ZOOMS))
    while zoom in FURTHER_ZOOMS and best_score > expected / 3:
        if (further := rate(FURTHER_ZOOMS[zoom]))[0] <= best_score:
            break
        best_score, zoom = further
    gain = 1 if detection.any_size else MIN_ZOOM_GAIN
    if best_score <= max(gain * unzoomed, expected / 3):
        best_score, zoom = unzoomed, 1.0
    if detection.any_size:  # several zooms score alike, and the detector is surest in their middle
        score, measured = rate(_measure_zoom(detection, frames, zoom))
        return measured if score >= MIN_MEASURED_SHARE * best_score else zoom
    return zoom


def _measure_zoom(detection: TopDown, frames: Sequence[Frame], zoom: float) -> float:
    """Return the zoom that suits the crops which the detector proposes at another one."""
    sides = [side for found in detection.detect(frames, zoom) for side in found.sides[:1]]
    _, typical, _ = cast("CenterNet", detection.detector).crop_sides
    return round(float(np.median(sides) / typical), 2) if sides else zoom


def score_estimates(estimates: Estimates) -> float:
    """Return how clearly the best instance of a frame shows an animal, from 0 to 1."""
    shown = np.minimum(estimates.scores / HIGH_SCORE, 1)
    return float((shown * estimates.keypoint_scores.mean(axis=1)).max(initial=0))


def score_frames(
    detection: TopDown, pose: PoseEstimator, frames: Sequence[Frame], zoom: float
) -> float:
    """Return how clearly some frames show an animal at a zoom, from 0 to 1."""
    best = []
    for frame, detections in zip(frames, detection.detect(frames, zoom)):
        if len(found := detections[:2]):
            peaks, _ = pose.estimate(detection.crop(frame, found))
            best.append(score_estimates(Estimates.of_frame(found.scores, found.sides, peaks)))
    count = (len(frames) + 1) // 2  # the better half, since the animal may be absent
    return float(sum(sorted(best, reverse=True)[:count])) / count
