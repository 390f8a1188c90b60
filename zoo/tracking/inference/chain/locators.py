"""Detect and crop: say where the instances of frames are, and cut each out for the model."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar, Protocol

import cv2
import numpy as np

from components.data.media.frame import Frame
from components.data.media.grayscale import expand_gray
from components.data.media.resize import fit_image
from components.data.motion.windows import detection_window
from registry.assignment import match
from registry.image_size import ImageSize
from registry.instances import Detections
from registry.protocols import InstanceDetector, with_defaults
from registry.thresholds import DEFAULT_THRESHOLDS, PredictThresholds
from registry.type_aliases import Array
from zoo.models.model import Model
from zoo.models.preprocess import Preprocess
from zoo.tracking.finders.pose_search import pose_confidence
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.scenery import Scenery


class DetectionStage(Protocol):
    """Detects and crops the instances of frames: :class:`WholeFrames` or :class:`TopDown`.

    Attributes:
        is_top_down: whether it looks for instances, so that a frame may have none or several.
    """

    is_top_down: ClassVar[bool]

    @property
    def num_individuals(self) -> int | None:
        """The most instances that a frame keeps; None if there is no limit."""

    def frames_per_task(self, size: Sequence[int]) -> int:
        """Return how many frames with these two sides in pixels a thread takes at a time."""

    def detect(self, frames: Sequence[Frame], zoom: float) -> list[Detections]:
        """Return the detections of each frame, with animals ``zoom`` times their usual size."""

    def shortlist(self, detections: Detections) -> Detections:
        """Return those detections of a frame whose poses are worth estimating."""

    def crop(self, frame: Frame, detections: Detections) -> list[Frame]:
        """Return the model's input for each detection of a frame."""

    def select(self, candidates: Estimates) -> Estimates:
        """Return those instances of one frame that are kept, now that their poses are known."""


@dataclass(frozen=True)
class WholeFrames:
    """The trivial detector, for which each frame, or each stored crop, is one instance.

    Attributes:
        preprocess: resizes the frames that do not have the model's size yet.
        batch_size: the number of frames that a thread takes at a time.
    """

    preprocess: Preprocess
    batch_size: int

    is_top_down: ClassVar[bool] = False
    num_individuals = 1

    def frames_per_task(self, size: Sequence[int]) -> int:
        """Return the batch size."""
        return self.batch_size

    def detect(self, frames: Sequence[Frame], zoom: float) -> list[Detections]:
        """Return one detection for each frame; its place is never read."""
        one = np.ones(1, np.float32)
        return [Detections(np.zeros((1, 2), np.float32), one, one)] * len(frames)

    def shortlist(self, detections: Detections) -> Detections:
        """Return the detection."""
        return detections

    def crop(self, frame: Frame, detections: Detections) -> list[Frame]:
        """Return the frame at the model's size."""
        return [Frame(*self.preprocess.fitted(frame.image)) if frame.affine is None else frame]

    def select(self, candidates: Estimates) -> Estimates:
        """Return the instance."""
        return candidates


@dataclass(frozen=True)
class TopDown:
    """Finds the animals with a model's instance detector, and cuts a square around each.

    Attributes:
        detector: the model's.
        image_size: the size of the model's input in pixels.
        given_count: the most animals that a frame shows, according to the user. If None, it is one
            if that was so in all training frames, and otherwise unlimited.
        min_mean_score: the model's; a pose with a lower mean score lowers that of its instance.
        thresholds: the model's.
        expected: (N, 2), where the animals were in the frame before. If more are detected than a
            frame keeps, clear detections near these places are preferred.
        scenery: tells which detections are objects of the arena; these are left out.
        min_confidence: an instance with a lower pose confidence is faint, whatever its detection.
    """

    detector: InstanceDetector
    image_size: ImageSize
    given_count: int | None = None
    min_mean_score: float = 0.0
    thresholds: PredictThresholds = DEFAULT_THRESHOLDS
    expected: Array | None = None
    scenery: Scenery | None = None
    min_confidence: float = 0.0

    is_top_down: ClassVar[bool] = True

    @classmethod
    def of_model(cls, model: Model, given_count: int | None = None) -> TopDown:
        """Return the stage of a model that has a detector."""
        assert model.preprocess is not None
        detector = with_defaults(model.instance_detector, InstanceDetector)
        size, expected = model.preprocess.image_size, model.min_mean_score or 0.0
        return cls(detector, size, given_count, expected, model.predict_thresholds)

    @property
    def num_individuals(self) -> int | None:
        """The most instances that a frame keeps; None if there is no limit."""
        return self.given_count or (1 if self.detector.single else None)

    def frames_per_task(self, size: Sequence[int]) -> int:
        """Return a number that bounds the memory, and does not depend on the batch size."""
        limits = self.thresholds
        max_pixels = round(limits.max_chunk_megapixels * 1e6)
        count = min(limits.chunk_frames, max(max_pixels // math.prod(size), 1))
        is_followed = self.detector.resolves_contacts and (self.given_count or 1) > 1
        return count * (limits.follow_chunk_factor if is_followed else 1)

    def detect(self, frames: Sequence[Frame], zoom: float) -> list[Detections]:
        """Return all detections of each frame, including faint ones."""
        images = [expand_gray(frame.image) for frame in frames]
        found = self.detector.find_instances(images, self.thresholds.min_expected_score, zoom)
        if self.scenery is None:
            return found
        return [self.scenery.remove_from(each, frame.image) for each, frame in zip(found, frames)]

    def shortlist(self, detections: Detections) -> Detections:
        """Return the clear detections, and faint ones as far as the given number needs them."""
        count = int((detections.scores >= self._min_score(detections.scores)).sum())
        if (limit := self.num_individuals) is not None:
            if count > limit and len(known := self._near_expected(detections[:count])) == limit:
                return known
            # one more may stand in for a duplicate, or for clutter that the training lacked
            has_spare = limit > 1 or self.detector.any_size
            count = max(min(count, limit + has_spare), self.given_count or 0)
        return detections[:count]

    def _min_score(self, scores: Array) -> float:
        """Return the score that an instance needs in a frame whose instances have these (M,)."""
        limits = self.thresholds
        relative = limits.min_relative_score * float(scores.max(initial=0))
        return max(min(relative, limits.high_instance_score), limits.min_instance_score)

    def _near_expected(self, detections: Detections) -> Detections:
        if self.expected is None:
            return detections[:0]
        limits = self.thresholds
        least = min(limits.high_instance_score, detections.scores[0] / limits.continuity_bonus)
        clear = detections[detections.scores >= least]
        distances = np.linalg.norm(clear.centers[:, None] - self.expected, axis=-1)
        return clear[match(distances / clear.sides[:, None], limits.max_shift)[0]]

    def crop(self, frame: Frame, detections: Detections) -> list[Frame]:
        """Return the squares at the model's size; beyond the frame, its border is repeated."""
        crops, size, bilinear = [], self.image_size, self.thresholds.bilinear_crops
        for center, side in zip(detections.centers.tolist(), detections.sides.tolist()):
            window = detection_window(center, side)
            fitted = fit_image(
                frame.image, size, "stretch", window, cv2.BORDER_REPLICATE, bilinear=bilinear
            )
            crops.append(Frame(*fitted))
        return crops

    def select(self, candidates: Estimates) -> Estimates:
        """Lower the scores of crops with unclear keypoints, and keep the best of each animal."""
        kept = self.choose(candidates)
        chosen = candidates.scores[kept], candidates.sides[kept], candidates.peaks[kept]
        return self.conclude(Estimates.of_frame(*chosen))

    def rate(self, candidates: Estimates) -> Array:
        """Return the scores (M,) of a frame's instances, lowered if their keypoints are unclear."""
        if not self.min_mean_score:
            return candidates.scores
        relative = candidates.keypoint_scores.mean(axis=1) / self.min_mean_score
        return candidates.scores * np.sqrt(relative.clip(max=1))

    def choose(self, candidates: Estimates, bonus: Array | float = 1.0) -> Array:
        """Return the row of each animal's best instance; ``bonus`` (M,) multiplies their scores."""
        scores, xy, kept = self.rate(candidates), candidates.xy, list[int]()
        is_duplicate = self.lies_on if self.detector.resolves_contacts else self._is_near
        for index in np.argsort(-scores * bonus, kind="stable"):
            is_new = not (kept and is_duplicate(xy[index], xy[kept], candidates.sides[index]))
            if is_new and (self.given_count or scores[index] >= self._min_score(scores)):
                kept.append(index)
        return np.array(kept[: self.num_individuals], int)

    def conclude(self, chosen: Estimates) -> Estimates:
        """Rate and sort the animals of a frame, and give a point that two share to one of them."""
        scores = self.rate(chosen)
        is_unclear = pose_confidence(chosen.keypoint_scores) < self.min_confidence
        scores = np.where(is_unclear, scores.clip(max=0.99 * self.thresholds.min_presence), scores)
        order = np.argsort(-scores, kind="stable")
        peaks, sides = chosen.peaks[order], chosen.sides[order]
        if self.detector.resolves_contacts:
            peaks = _assign_shared_points(peaks, self.thresholds.min_point_distance * sides)
        return Estimates.of_frame(scores[order], sides, peaks)

    def lies_on(self, pose: Array, others: Array, side: float) -> bool:
        """Return whether a pose (K, 2) in a crop of this side lies on one of others (N, K, 2)."""
        distances = np.linalg.norm(others[:, None] - pose[:, None], axis=-1) / side
        # With head and tail exchanged, its points are still on points of the other pose.
        nearest = np.median(distances.min(axis=-1), axis=-1)
        is_reversed = nearest < self.thresholds.min_point_distance
        return bool(is_reversed.any()) or self._is_near(pose, others, side)

    def _is_near(self, pose: Array, others: Array, side: float) -> bool:
        """Return whether a pose (K, 2) in a crop of this side is one of the others (N, K, 2)."""
        distances = np.median(np.linalg.norm(others - pose, axis=-1), axis=-1)
        return bool((distances < self.thresholds.min_pose_distance * side).any())


def _assign_shared_points(peaks: Array, min_distances: Array) -> Array:
    """Where two poses have one keypoint in the same place, the less sure one takes its next peak.

    Shapes:
        peaks (M, K, P, 3), min_distances (M,) in pixels -> (M, K, P, 3)
    """
    if len(peaks) < 2 or peaks.shape[2] < 2:
        return peaks
    xy, scores = peaks[:, :, 0, :2], peaks[:, :, 0, 2]
    is_shared = np.linalg.norm(xy[:, None] - xy, axis=-1) < min_distances[:, None]
    yields = (is_shared & (scores[:, None] < scores)).any(axis=1) & np.isfinite(peaks[:, :, 1, 2])
    peaks[yields, :-1], peaks[yields, -1] = peaks[yields, 1:], np.nan
    return peaks
