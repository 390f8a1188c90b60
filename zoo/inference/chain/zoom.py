"""Find out how large the animals of a recording are, relative to those of the training frames."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from zoo.inference.chain.detection import HIGH_SCORE, TopDown
from zoo.inference.chain.estimates import Frame
from zoo.inference.chain.pose import PoseEstimator

ZOOMS = (0.35, 0.5, 0.7, 1.4, 2.0, 2.8, 4.0)
NUM_ZOOM_FRAMES = 6  # of a recording, on which the zooms are tried
MIN_ZOOM_GAIN = 1.3  # of the score, for another size than that of the training to be believed


def choose_zoom(detection: TopDown, pose: PoseEstimator, frames: Sequence[Frame]) -> float:
    """Return the zoom at which some frames score best; 1 if they score well enough at that."""
    expected = detection.min_mean_score
    if not frames or (unzoomed := score_frames(detection, pose, frames, 1.0)) >= expected:
        return 1.0
    best_score, zoom = max((score_frames(detection, pose, frames, zoom), zoom) for zoom in ZOOMS)
    return zoom if best_score > max(MIN_ZOOM_GAIN * unzoomed, expected / 3) else 1.0


def score_frames(
    detection: TopDown, pose: PoseEstimator, frames: Sequence[Frame], zoom: float
) -> float:
    """Return how clearly some frames show an animal at a zoom, from 0 to 1."""
    best = []
    for frame, detections in zip(frames, detection.detect(frames, zoom)):
        if len(found := detections[:2]):
            peaks, _ = pose.estimate(detection.crop(frame, found))
            shown = np.minimum(found.scores / HIGH_SCORE, 1)
            best.append((shown * peaks[:, :, 0, 2].mean(axis=1)).max())
    count = (len(frames) + 1) // 2  # the better half, since the animal may be absent
    return float(sum(sorted(best, reverse=True)[:count])) / count
