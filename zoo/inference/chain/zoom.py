"""Find out how large the animals of a recording are, relative to those of the training frames."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from zoo.inference.chain.detection import TopDown
from zoo.inference.chain.estimates import Estimates
from zoo.inference.chain.pose import PoseEstimator
from zoo.recordings.frame import Frame

NUM_ZOOM_FRAMES = 6  # of a recording, on which the zooms are tried


def choose_zoom(detection: TopDown, pose: PoseEstimator, frames: Sequence[Frame]) -> float:
    """Return the zoom at which some frames score best.

    It is 1 unless another is clearly better, or the detector is made for any size.
    """
    if not frames or not (expected := detection.min_mean_score):
        return 1.0

    def rate(zoom: float) -> tuple[float, float]:
        return score_frames(detection, pose, frames, zoom), zoom

    thresholds, any_size = detection.thresholds, detection.detector.any_size
    unzoomed, _ = rate(1.0)
    if unzoomed >= expected and not any_size:
        # At a near zoom most frames still score well, and only some points are wrong.
        needed = max((1 + unzoomed) / 2, unzoomed + thresholds.min_near_zoom_gain)
        near_zooms = thresholds.near_zooms if needed < 1 else ()
        best_score, zoom = max(map(rate, near_zooms), default=(0.0, 1.0))
        return zoom if best_score > needed else 1.0
    best_score, zoom = max(map(rate, thresholds.zooms), default=(unzoomed, 1.0))
    min_score = thresholds.min_zoom_score_ratio * expected
    further = {
        min(thresholds.zooms, default=0.0): thresholds.smaller_zooms,
        max(thresholds.zooms, default=0.0): thresholds.larger_zooms,
    }
    for candidate in further.get(zoom, ()) if best_score > min_score else ():
        if (rated := rate(candidate))[0] <= best_score:
            break
        best_score, zoom = rated
    gain = 1 if any_size else thresholds.min_zoom_gain
    if best_score <= max(gain * unzoomed, min_score):
        best_score, zoom = unzoomed, 1.0
    if any_size:  # several zooms score alike, and the detector is surest in their middle
        score, measured = rate(_measure_zoom(detection, frames, zoom))
        return measured if score >= thresholds.measured_zoom_ratio * best_score else zoom
    return zoom


def _measure_zoom(detection: TopDown, frames: Sequence[Frame], zoom: float) -> float:
    """Return the zoom that suits the crops which the detector proposes at another one."""
    if (crop_sides := detection.detector.crop_sides) is None:
        return zoom
    sides = [side for found in detection.detect(frames, zoom) for side in found.sides[:1]]
    return round(float(np.median(sides) / crop_sides[1]), 2) if sides else zoom


def score_estimates(detection: TopDown, estimates: Estimates) -> float:
    """Return how clearly the best instance of a frame shows an animal, from 0 to 1."""
    shown = np.minimum(estimates.scores / detection.thresholds.high_instance_score, 1)
    return float((shown * estimates.keypoint_scores.mean(axis=1)).max(initial=0))


def score_frames(
    detection: TopDown, pose: PoseEstimator, frames: Sequence[Frame], zoom: float
) -> float:
    """Return how clearly some frames show an animal at a zoom, from 0 to 1."""
    best = []
    for frame, detections in zip(frames, detection.detect(frames, zoom)):
        if len(found := detections[:2]):
            peaks, _ = pose.estimate(detection.crop(frame, found))
            estimates = Estimates.of_frame(found.scores, found.sides, peaks)
            best.append(score_estimates(detection, estimates))
    count = (len(frames) + 1) // 2  # the better half, since the animal may be absent
    return float(sum(sorted(best, reverse=True)[:count])) / count
