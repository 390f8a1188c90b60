"""Locate the subjects of one picture: propose crop boxes, and verify each by its pose confidence.

A detector alone also fires on furniture, and a pose network returns some pose for any crop, so a
subject needs both a proposal and a confident pose. Prediction, drawing and evaluation share this
search, and thus agree on the subjects and their order. Coordinates are in pixels, with the centre
of the first pixel at 0.
"""

import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from components.ops.confidence import ABSENT_SCORE, MIN_SHOWN_SHARE
from components.ops.stats.procrustes import fit_scale_and_shift
from registry.protocols import InstanceDetector
from registry.type_aliases import Array

# Distances and margins are fractions of the crop size, unless a unit is given.
MAX_LOOKS = 3  # passes of the pose network for one proposal, including re-crops
MAX_MISFIT = 0.12  # between a crop and the box fitted to its pose; a larger one causes a re-crop
SUFFICIENT_CONFIDENCE = 0.8  # of the re-crops that reach it, the last is kept
MAX_CONFIDENCE_GAIN = 0.1  # expected of a re-crop; a pose that needs more is given up
MAX_MISSES = 3  # rejected proposals that end a round
MIN_SIDE = 16  # of a crop, in pixels
MIN_POINT_SCORE = 0.15  # of a visible keypoint
MIN_MARGIN = 0.1  # between a pose and the border of its crop; with less, it may be truncated
WIDENING = 0.25  # enlargement of a crop that may truncate its pose
SAME_POSE_DISTANCE = 0.1  # median keypoint distance below which two poses are duplicates
NEAR_POINT_DISTANCE = 0.15  # a box centred this near two keypoints of a pose lies on that subject
MAX_SLIDE = 0.4  # maximum stride of the sliding window along an oblong picture

# Empty rooms reach a pose confidence of 0.3, and horses or birds up to about 0.7.
MIN_PERSON_CONFIDENCE = 0.6  # in the box of a confident detection
MIN_UNAIDED_CONFIDENCE = 0.7  # in any other box
FILLED_SHARE = 0.74  # fraction of the crop size that a person's joints span in training
# Box sizes at which the detector runs, as fractions of the picture's longer side. Each covers about
# a factor of two, and the smallest takes 36 times as long as the largest.
LARGE_SHARE = 0.6
SMALL_SHARES = (0.25, 0.1)
MIN_SOUGHT_SIDE = 48  # box size in pixels below which joints cannot be resolved
MIN_DETECTION_SCORE = 0.12  # of a proposal
SURE_DETECTION_SCORE = 0.35  # of a confident detection
COMPANION_SCORE_RATIO = 0.5  # a proposal with this fraction of the best score is never faint


class CropBox(NamedTuple):
    """A square crop: its centre (2,) and its side, in pixels."""

    center: Array
    side: float


class PoseDetection(NamedTuple):
    """A crop box and the heatmap peaks (K, P, 3) found in it: x, y and score, best peak first."""

    box: CropBox
    peaks: Array

    @property
    def confidence(self) -> float:
        """The confidence of the pose, from 0 to 1; see `pose_confidence`."""
        return float(pose_confidence(self.peaks[:, 0, 2]))

    @property
    def extent(self) -> tuple[Array, Array]:
        """The top left and bottom right corners (2,) of the keypoints' bounding box."""
        xy = self.peaks[:, 0, :2]
        return xy.min(axis=0), xy.max(axis=0)

    @property
    def diagonal(self) -> float:
        """The diagonal of the keypoints' bounding box, in pixels."""
        low, high = self.extent
        return float(np.linalg.norm(high - low))


class Proposal(NamedTuple):
    """A candidate crop box, and the pose confidence that is needed to accept it.

    Attributes:
        is_guess: whether the box does not come from a detector, and so is refined by re-cropping.
        is_faint: whether its detection score is so low that it is tried only if subjects are
            missing.
    """

    box: CropBox
    min_confidence: float
    is_guess: bool = False
    is_faint: bool = False


Look = Callable[[CropBox], Array]  # runs the pose network on a crop; returns peaks (K, P, 3)


def pose_confidence(scores: Array) -> Array:
    """Return the mean of the top half of keypoint scores (..., K), which tolerates occlusion.

    Keypoints with a score below `ABSENT_SCORE` are left out first, so that a person may be
    truncated at the chest. The mean always covers at least `MIN_SHOWN_SHARE` of all keypoints.
    """
    num_shown = (scores >= ABSENT_SCORE).sum(axis=-1, keepdims=True)
    count = np.maximum(num_shown / 2, MIN_SHOWN_SHARE * scores.shape[-1])
    is_counted = np.arange(scores.shape[-1]) < count
    return np.asarray(np.flip(np.sort(scores), axis=-1).mean(axis=-1, where=is_counted))


@dataclass(frozen=True, kw_only=True)
class PoseSearch(ABC):
    """Estimates a pose in each proposed crop, and keeps the confident ones without duplicates.

    Attributes:
        min_confidence: the minimum pose confidence. A proposal may require more, unless another
            subject has been found in the picture.
    """

    min_confidence: float

    def find(
        self, image: Array, look: Look, count: int | None = None, near: CropBox | None = None
    ) -> list[PoseDetection]:
        """Return the subjects of a picture (H, W, 3) uint8 RGB, the largest confident one first.

        Args:
            look: runs the pose network on a crop of this picture.
            count: the expected and maximum number of subjects; None keeps all that are found.
            near: the box of a single subject in the previous frame. If it gives a confident pose,
                no other proposal is tried.
        """
        size = np.array(image.shape[1::-1])
        if near is not None:
            again = self._refine(look, Proposal(near, self.min_confidence, True))
            if again.confidence >= self.min_confidence:
                return [again]
        found = list[PoseDetection]()
        doubtful = list[PoseDetection]()
        for proposals in self._propose(image, found, count or 1):
            num_misses = 0
            for proposal in proposals:
                if num_misses == MAX_MISSES or (proposal.is_faint and len(found) >= (count or 1)):
                    break
                if not proposal.is_guess and any(_lies_on(proposal.box, e) for e in found):
                    continue
                detection = self._refine(look, proposal)
                if detection.confidence >= proposal.min_confidence:
                    _add_if_new(found, self._widen(look, detection, proposal, size))
                elif detection.confidence >= self.min_confidence:
                    doubtful.append(detection)
                else:
                    num_misses += 1
        found.sort(key=lambda each: -each.diagonal)
        if found:  # one confident subject makes others in the same picture likelier
            for detection in doubtful:
                _add_if_new(found, detection)
        return found[:count]

    @abstractmethod
    def _propose(
        self, image: Array, found: Sequence[PoseDetection], count: int
    ) -> Iterator[Sequence[Proposal]]:
        """Yield rounds of proposals, each best first. The caller extends ``found`` between them."""

    @abstractmethod
    def _fit_box(self, detection: PoseDetection) -> CropBox:
        """Return the box that frames a pose as the training crops did."""

    def _refine(self, look: Look, proposal: Proposal) -> PoseDetection:
        """Re-crop around the predicted pose, and return the most confident result."""
        seen = [PoseDetection(proposal.box, look(proposal.box))]
        if not proposal.is_guess:  # a detector's box is better than one fitted to an uncertain pose
            return seen[0]
        promising = proposal.min_confidence - MAX_CONFIDENCE_GAIN
        while len(seen) < MAX_LOOKS and seen[-1].confidence >= promising:
            center, side = seen[-1].box
            fitting = self._fit_box(seen[-1])
            misfit = np.abs(fitting.center - center).max() + abs(fitting.side - side) / 2
            if misfit <= MAX_MISFIT * side:
                break
            seen.append(PoseDetection(fitting, look(fitting)))
        # Among sufficiently confident poses, the last has the best fitting crop.
        return max(reversed(seen), key=lambda each: min(each.confidence, SUFFICIENT_CONFIDENCE))

    def _widen(
        self, look: Look, seen: PoseDetection, proposal: Proposal, size: Array
    ) -> PoseDetection:
        """Try a larger crop if a detector's box may truncate the pose; return the better result."""
        center, side = seen.box
        low, high = seen.extent
        if proposal.is_guess or seen.peaks[:, 0, 2].min() >= MIN_POINT_SCORE:
            return seen
        start = center - side / 2
        stop = center + side / 2
        margin = MIN_MARGIN * side
        cuts_start = (start > 0) & (low < start + margin)
        cuts_stop = (stop < size - 1) & (high > stop - margin)
        if not (cuts_start | cuts_stop).any():
            return seen
        shift = WIDENING * side / 2 * (1.0 * cuts_stop - cuts_start)
        wider = CropBox(center + shift, (1 + WIDENING) * side)
        return max(
            seen, PoseDetection(wider, look(wider)), key=lambda each: each.peaks[:, 0, 2].mean()
        )


@dataclass(frozen=True, kw_only=True)
class PersonSearch(PoseSearch):
    """Finds people with a multi-scale detector, and a pose network with calibrated scores.

    The fine scales take longest, so they are searched only while people are missing, or all those
    found are small. People below about a thirtieth of the picture's longer side are missed.

    Attributes:
        detector: proposes the boxes. Without one, only the whole picture is tried.
    """

    detector: InstanceDetector | None
    min_confidence: float = MIN_PERSON_CONFIDENCE

    def _propose(
        self, image: Array, found: Sequence[PoseDetection], count: int
    ) -> Iterator[Sequence[Proposal]]:
        size = np.array(image.shape[1::-1])
        length = float(size.max())
        yield self._detect(image, LARGE_SHARE * length)
        if not found:  # the detector misses a person who is very near the camera
            yield [Proposal(CropBox((size - 1) / 2, length), MIN_UNAIDED_CONFIDENCE, True)]
        for side in (share * length for share in SMALL_SHARES):
            # People near a small person tend to be small too, and need the finer scale.
            is_done = len(found) >= count and max(each.box.side for each in found) > 1.5 * side
            if is_done or side < MIN_SOUGHT_SIDE:
                return
            yield self._detect(image, side)

    def _detect(self, image: Array, side: float) -> list[Proposal]:
        """Return the detector's proposals for boxes of about ``side`` pixels, the best first."""
        if self.detector is None:
            return []
        usual = self.detector.crop_sides[1] if self.detector.crop_sides else max(image.shape)
        [found] = self.detector.find_instances([image], MIN_DETECTION_SCORE, side / usual)
        boxes = map(CropBox, found.centers, found.sides.tolist())
        confidences = np.where(
            found.scores < SURE_DETECTION_SCORE, MIN_UNAIDED_CONFIDENCE, self.min_confidence
        )
        # People in a dense group all get low scores, so the limit is relative to the best one.
        least = min(
            SURE_DETECTION_SCORE, COMPANION_SCORE_RATIO * float(found.scores.max(initial=0))
        )
        rows = zip(boxes, confidences.tolist(), (found.scores < least).tolist())
        return [Proposal(box, confidence, is_faint=is_faint) for box, confidence, is_faint in rows]

    def _fit_box(self, detection: PoseDetection) -> CropBox:
        low, high = detection.extent
        return CropBox((low + high) / 2, max(float((high - low).max()) / FILLED_SHARE, MIN_SIDE))


@dataclass(frozen=True, kw_only=True)
class UsualPoseSearch(PoseSearch):
    """Finds one subject without a detector, by aligning a sliding window with the mean pose.

    The subject must be about as large as the picture's shorter side.

    Attributes:
        usual_xy: (K, 2), the mean position of each keypoint in the training crops, in [-1, 1].
        weights: (K,), the inverse variance of each position, so that a head outweighs a hand.
    """

    usual_xy: Array
    weights: Array

    def _propose(
        self, image: Array, found: Sequence[PoseDetection], count: int
    ) -> Iterator[Sequence[Proposal]]:
        size = np.array(image.shape[1::-1])
        side = float(size.min())
        reach = (size - side) / 2
        num_steps = math.ceil(reach.max() / (MAX_SLIDE * side))
        for step in sorted(range(-num_steps, num_steps + 1), key=abs):
            if found:
                return
            center = (size - 1) / 2 + reach * step / max(num_steps, 1)
            yield [Proposal(CropBox(center, side), self.min_confidence, True)]

    def _fit_box(self, detection: PoseDetection) -> CropBox:
        """Return the box whose shift and scale fit the mean pose, by weighted least squares."""
        xy = detection.peaks[:, 0, :2]
        weights = self.weights * detection.peaks[:, 0, 2]
        half_side, center = fit_scale_and_shift(xy, self.usual_xy, weights, (MIN_SIDE / 2, np.inf))
        return CropBox(center, 2 * half_side)


def _lies_on(box: CropBox, known: PoseDetection) -> bool:
    """Return whether a box is centred on a detected subject, or on a part of it."""
    xy = known.peaks[known.peaks[:, 0, 2] >= MIN_POINT_SCORE, 0, :2]
    distances = np.linalg.norm(xy - box.center, axis=1) / known.box.side
    return int((distances < NEAR_POINT_DISTANCE).sum()) >= 2


def _is_duplicate(new: PoseDetection, known: PoseDetection) -> bool:
    """Return whether two detections show the same subject."""
    distances = np.linalg.norm(known.peaks[:, 0, :2] - new.peaks[:, 0, :2], axis=-1)
    # The network puts an invisible joint anywhere.
    is_visible = np.minimum(known.peaks[:, 0, 2], new.peaks[:, 0, 2]) >= MIN_POINT_SCORE
    limit = SAME_POSE_DISTANCE * min(known.box.side, new.box.side)
    return bool(is_visible.any() and np.median(distances[is_visible]) < limit)


def _add_if_new(found: list[PoseDetection], new: PoseDetection) -> None:
    """Append a detection to ``found``, unless it duplicates one of them."""
    if not any(_is_duplicate(new, known) for known in found):
        found.append(new)
