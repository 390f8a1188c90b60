"""Find out how large the animals of a recording are, relative to those of the training frames."""

from collections.abc import Sequence
from functools import cache
from itertools import islice

import numpy as np

from components.data.media.frame import Frame
from registry.instances import Detections
from registry.thresholds import PredictThresholds
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.inference.chain.pose import PoseEstimator

NUM_ZOOM_FRAMES = 6  # of a recording, on which the zooms are tried
MAX_SURE_ZOOM = 1.5  # or its inverse; the detector measures sizes well within this factor


class _Scorer:
    """Scores zooms on some frames. A crop that several zooms propose is estimated only once.

    Attributes:
        count: how many frames make a score. It is the better half, since the animal may be absent.
        best_scores: of each frame, at any zoom so far.
    """

    def __init__(self, detection: TopDown, pose: PoseEstimator, frames: Sequence[Frame]) -> None:
        self._detection, self._pose, self._frames = detection, pose, frames
        self._known: list[list[tuple[Detections, float]]] = [[] for _ in frames]
        self.detect = cache(lambda zoom: detection.detect(frames, zoom))
        self.count = (len(frames) + 1) // 2
        self.best_scores = [0.0] * len(frames)

    def __call__(self, zoom: float) -> float:
        """Return how clearly the frames show an animal at a zoom, from 0 to 1."""
        scores = [self._score_frame(t, found) for t, found in enumerate(self.detect(zoom))]
        return float(sum(sorted(scores, reverse=True)[: self.count])) / self.count

    def is_clear(self, zoom: float, needed: float) -> bool:
        """Return whether enough frames have a score, with as few passes as that takes."""
        found = self.detect(zoom)
        surest_first = np.argsort([-each.scores.max(initial=0) for each in found], kind="stable")
        clear = (t for t in surest_first if self._score_frame(t, found[t], needed) >= needed)
        return len(list(islice(clear, self.count))) == self.count

    def measure(self, zoom: float) -> float | None:
        """Return the zoom that the crops at another one have; None if nothing is detected."""
        crop_sides = self._detection.detector.crop_sides
        sides = [each.sides[0] for each in self.detect(zoom) if len(each)]
        if not crop_sides or not sides:
            return None
        return round(float(np.median(sides) / crop_sides[1]), 2)

    def _score_frame(self, t: int, found: Detections, needed: float | None = None) -> float:
        """Return the score of a frame's best crop, or only enough to compare it with ``needed``."""
        best = 0.0
        for row, score in enumerate(found.scores[:2].tolist()):
            shown = min(score / self._detection.thresholds.high_instance_score, 1)
            if shown > best and (needed is None or best < needed <= shown):
                best = max(best, shown * self._mean_score(t, found[[row]]))
        self.best_scores[t] = max(self.best_scores[t], best)
        return best

    def _mean_score(self, t: int, crop: Detections) -> float:
        for other, score in self._known[t]:
            shift = np.hypot(*(crop.centers[0] - other.centers[0]))
            limit = self._detection.thresholds.same_crop_distance * crop.sides[0]
            if max(shift, abs(crop.sides[0] - other.sides[0])) <= limit:
                return score
        peaks, _ = self._pose.estimate(self._detection.crop(self._frames[t], crop))
        self._known[t].append((crop, score := float(peaks[0, :, 0, 2].mean())))
        return score


def choose_zoom(
    detection: TopDown, pose: PoseEstimator, frames: Sequence[Frame], is_video: bool = False
) -> float:
    """Return the zoom at which some frames score best.

    It is 1 unless another is clearly better, or the detector is made for any size. The frames of a
    video show one subject, so those that show it clearly speak for the rest.
    """
    if not frames or not (expected := detection.min_mean_score):
        return 1.0
    scorer = _Scorer(detection, pose, frames)
    if not is_video:
        return _compare_zooms(detection, scorer)
    if (zoom := _measure_clear_frames(detection, scorer)) is not None:
        return zoom
    zoom = _compare_zooms(detection, scorer)
    shown = [frame for frame, score in zip(frames, scorer.best_scores) if score >= expected]
    if 0 < len(shown) < scorer.count and scorer(zoom) < expected:
        # The animal is mostly absent, and the empty frames would choose the size of some object.
        return _compare_zooms(detection, _Scorer(detection, pose, shown))
    return zoom


def _measure_clear_frames(detection: TopDown, scorer: _Scorer) -> float | None:
    """Return the zoom that a detector for any size measures; None if that is in doubt."""
    needed = detection.thresholds.clear_zoom_score
    if needed is None or not detection.detector.any_size or not (zoom := scorer.measure(1.0)):
        return None
    high = detection.thresholds.high_instance_score
    num_sure = sum(each.scores.max(initial=0) >= high for each in scorer.detect(1.0))
    is_sure = num_sure >= scorer.count and 1 / MAX_SURE_ZOOM <= zoom <= MAX_SURE_ZOOM
    # The detector is also sure of parts of a large subject, but these have no whole pose.
    if is_sure and scorer.is_clear(1.0, detection.min_mean_score):
        return zoom
    if not scorer.is_clear(1.0, needed) and scorer.is_clear(zoom, needed):
        return zoom
    return None


def _compare_zooms(detection: TopDown, scorer: _Scorer) -> float:
    """Return the zoom with the best score, if that is clearly better than none."""

    def rate(zoom: float) -> tuple[float, float]:
        return scorer(zoom), zoom

    thresholds, any_size = detection.thresholds, detection.detector.any_size
    expected = detection.min_mean_score
    unzoomed, _ = rate(1.0)
    if unzoomed >= expected and not any_size:
        # At a near zoom most frames still score well, and only some points are wrong.
        needed = max((1 + unzoomed) / 2, unzoomed + thresholds.min_near_zoom_gain)
        near_zooms = thresholds.near_zooms if needed < 1 else ()
        best_score, zoom = max(map(rate, near_zooms), default=(0.0, 1.0))
        return zoom if best_score > needed else 1.0
    min_score = thresholds.min_zoom_score_ratio * expected
    is_clear = thresholds.clear_zoom_score is not None and unzoomed >= thresholds.clear_zoom_score
    best_score, zoom = (0.0, 1.0) if is_clear else _search(scorer, thresholds, unzoomed, expected)
    gain = 1 if any_size else thresholds.min_zoom_gain
    if best_score <= max(gain * unzoomed, min_score):
        best_score, zoom = unzoomed, 1.0
    # Several zooms score alike, and the detector is surest in their middle.
    measured = scorer.measure(zoom) if any_size else None
    if measured is not None and scorer(measured) >= thresholds.measured_zoom_ratio * best_score:
        return measured
    return zoom


def _search(
    scorer: _Scorer,
    thresholds: PredictThresholds,
    unzoomed: float,
    expected: float,
) -> tuple[float, float]:
    """Return the best score and its zoom, among ``zooms`` or beyond their ends."""
    zooms, tried = thresholds.zooms, list[tuple[float, float]]()
    for candidate in sorted(zooms, reverse=True):  # the smallest takes the longest
        tried.append((scorer(candidate), candidate))
        num_worse = len(tried) - 1 - tried.index(max(tried))
        if num_worse >= thresholds.max_worse_zooms and max(unzoomed, max(tried)[0]) >= expected:
            break
    best_score, zoom = max(tried, default=(unzoomed, 1.0))
    further = {
        min(zooms, default=0.0): thresholds.smaller_zooms,
        max(zooms, default=0.0): thresholds.larger_zooms,
    }
    is_promising = best_score > thresholds.min_zoom_score_ratio * expected
    for candidate in further.get(zoom, ()) if is_promising else ():
        if (score := scorer(candidate)) <= best_score:
            break
        best_score, zoom = score, candidate
    return best_score, zoom


def score_estimates(detection: TopDown, estimates: Estimates) -> float:
    """Return how clearly the best instance of a frame shows an animal, from 0 to 1."""
    shown = np.minimum(estimates.scores / detection.thresholds.high_instance_score, 1)
    return float((shown * estimates.keypoint_scores.mean(axis=1)).max(initial=0))


def score_frames(
    detection: TopDown, pose: PoseEstimator, frames: Sequence[Frame], zoom: float
) -> float:
    """Return how clearly some frames show an animal at a zoom, from 0 to 1."""
    return _Scorer(detection, pose, frames)(zoom)
