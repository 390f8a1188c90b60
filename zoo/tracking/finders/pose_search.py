"""Locate the subjects of one picture by the poses that a network finds in boxes of it.

A detector alone also answers to furniture, and a network finds some pose in any crop. So boxes
are proposed, and one counts only if its pose is clear. Predicting, drawing and judging share this
search, and thus agree on who is there and who comes first. Coordinates are in pixels, with the
centre of the first pixel at 0.
"""

import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from components.ops.confidence import ABSENT_SCORE, MIN_SHOWN_SHARE
from registry.protocols import InstanceDetector
from registry.type_aliases import Array

MAX_LOOKS = 3  # at one subject
MAX_MISFIT = 0.12
SUFFICIENT_CONFIDENCE = 0.8  # no other box would show the subject much better
MAX_CONFIDENCE_GAIN = 0.1  # by a better box; a pose that lacks more does not lead to a subject
MAX_MISSES = 3  # boxes of one round that show nobody
MIN_SIDE = 16  # pixels
MIN_POINT_SCORE = 0.15  # of a point that a box must hold
MIN_MARGIN, WIDENING = 0.1, 0.25  # in sides: between a pose and its box, and what is else added
SAME_POSE_DISTANCE = 0.1  # the median distance between the points of two poses, in sides
NEAR_POINT_DISTANCE = 0.15  # in sides; a box whose centre is so near two points is on that body

# Minimum pose confidence in a box of a confident detection, and in any other box. Empty rooms
# reach 0.3, and horses or birds up to about 0.7.
MIN_PERSON_CONFIDENCE, MIN_UNAIDED_CONFIDENCE = 0.6, 0.7
FILLED_SHARE = 0.74  # of a crop's side by a person's joints, as in training
# The sides of the boxes that the detector looks for, as shares of the picture's longer side. It
# covers about a factor of two around each, and the smallest takes 36 times as long as the first.
LARGE_SHARE, SMALL_SHARES = 0.6, (0.25, 0.1)
MIN_SOUGHT_SIDE = 48  # pixels; a smaller person has no clear joints
MIN_DETECTION_SCORE, SURE_DETECTION_SCORE = 0.12, 0.35
COMPANION_SCORE_RATIO = 0.5  # to the best score, from which a box is always worth a look

MAX_SLIDE = 0.4  # between two boxes along an oblong picture, in their side


class CropBox(NamedTuple):
    """The place of a crop: its centre (2,) and its side."""

    center: Array
    side: float


class PoseDetection(NamedTuple):
    """A box, and the peaks (K, P, 3) of its keypoints: x, y and score, the best peak first."""

    box: CropBox
    peaks: Array

    @property
    def confidence(self) -> float:
        """How clearly it shows a subject, from 0 to 1; see `pose_confidence`."""
        return float(pose_confidence(self.peaks[:, 0, 2]))

    @property
    def extent(self) -> tuple[Array, Array]:
        """The corners (2,) of the box around its points."""
        xy = self.peaks[:, 0, :2]
        return xy.min(axis=0), xy.max(axis=0)

    @property
    def diagonal(self) -> float:
        """The length of the diagonal of `extent`."""
        low, high = self.extent
        return float(np.linalg.norm(high - low))


class Proposal(NamedTuple):
    """A box to look at, and the confidence that its pose needs.

    Attributes:
        is_guess: whether no detector has placed it, so that it must be fitted to its pose.
        is_faint: whether it is worth a look only while subjects are missing.
    """

    box: CropBox
    min_confidence: float
    is_guess: bool = False
    is_faint: bool = False


Look = Callable[[CropBox], Array]  # gives the peaks of a `PoseDetection`


def pose_confidence(scores: Array) -> Array:
    """Return the mean of the better half of keypoint scores (..., K); the rest may be hidden.

    Keypoints of which there is no trace do not count, so that a person can end at the chest. But
    the mean is always over `MIN_SHOWN_SHARE` of them at least.
    """
    num_shown = (scores >= ABSENT_SCORE).sum(axis=-1, keepdims=True)
    count = np.maximum(num_shown / 2, MIN_SHOWN_SHARE * scores.shape[-1])
    is_counted = np.arange(scores.shape[-1]) < count
    return np.asarray(np.flip(np.sort(scores), axis=-1).mean(axis=-1, where=is_counted))


@dataclass(frozen=True, kw_only=True)
class PoseSearch(ABC):
    """Looks at proposed boxes, fits each to its pose, and keeps those that show a subject.

    Attributes:
        min_confidence: what a pose needs where there is reason to expect one.
    """

    min_confidence: float

    def find(
        self, image: Array, look: Look, count: int | None = None, near: CropBox | None = None
    ) -> list[PoseDetection]:
        """Return the subjects of a picture (H, W, 3) uint8 RGB, the largest first.

        Args:
            look: runs the network on a box of this picture.
            count: how many subjects are expected, and kept; None keeps all that turn up.
            near: where a single subject was a moment ago. If it still is, nothing else is tried.
        """
        size = np.array(image.shape[1::-1])
        if near is not None:
            again = self._look_closely(look, Proposal(near, self.min_confidence, True))
            if again.confidence >= self.min_confidence:
                return [again]
        found, doubtful = list[PoseDetection](), list[PoseDetection]()
        for proposals in self._propose(image, found, count or 1):
            num_misses = 0
            for proposal in proposals:
                if num_misses == MAX_MISSES or (proposal.is_faint and len(found) >= (count or 1)):
                    break
                if not proposal.is_guess and any(_lies_on(proposal.box, e) for e in found):
                    continue
                detection = self._look_closely(look, proposal)
                if detection.confidence >= proposal.min_confidence:
                    _add_if_new(found, self._widen(look, detection, proposal, size))
                elif detection.confidence >= self.min_confidence:
                    doubtful.append(detection)
                else:
                    num_misses += 1
        found.sort(key=lambda each: -each.diagonal)
        if found:  # a subject that is clear is a reason to expect others
            for detection in doubtful:
                _add_if_new(found, detection)
        return found[:count]

    @abstractmethod
    def _propose(
        self, image: Array, found: Sequence[PoseDetection], count: int
    ) -> Iterator[Sequence[Proposal]]:
        """Yield rounds of boxes, the likeliest first, while the growing ``found`` needs them."""

    @abstractmethod
    def _fit_box(self, detection: PoseDetection) -> CropBox:
        """Return the box in which the network would have learned this pose."""

    def _look_closely(self, look: Look, proposal: Proposal) -> PoseDetection:
        """Return the best of a few looks, each of which is fitted to the pose of the one before."""
        seen = [PoseDetection(proposal.box, look(proposal.box))]
        if not proposal.is_guess:  # the detector places a box better than an unclear pose does
            return seen[0]
        promising = proposal.min_confidence - MAX_CONFIDENCE_GAIN
        while len(seen) < MAX_LOOKS and seen[-1].confidence >= promising:
            (center, side), fitting = seen[-1].box, self._fit_box(seen[-1])
            misfit = np.abs(fitting.center - center).max() + abs(fitting.side - side) / 2
            if misfit <= MAX_MISFIT * side:
                break
            seen.append(PoseDetection(fitting, look(fitting)))
        # Of clear poses, the last has the best box.
        return max(reversed(seen), key=lambda each: min(each.confidence, SUFFICIENT_CONFIDENCE))

    def _widen(
        self, look: Look, seen: PoseDetection, proposal: Proposal, size: Array
    ) -> PoseDetection:
        """Look beyond a detector's box, if that may have cut off points of a clear pose."""
        (center, side), (low, high) = seen.box, seen.extent
        if proposal.is_guess or seen.peaks[:, 0, 2].min() >= MIN_POINT_SCORE:
            return seen
        start, stop, margin = center - side / 2, center + side / 2, MIN_MARGIN * side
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
    """Finds people of any size with a detector, and a network whose scores are calibrated.

    Small people take longest, so they are sought only if no large one is found. Those below about
    a thirtieth of the picture's longer side are missed.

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
            # The companions of a small person are small too, and show better at their own size.
            is_done = len(found) >= count and max(each.box.side for each in found) > 1.5 * side
            if is_done or side < MIN_SOUGHT_SIDE:
                return
            yield self._detect(image, side)

    def _detect(self, image: Array, side: float) -> list[Proposal]:
        """Return the detector's boxes of about a side, the best first."""
        if self.detector is None:
            return []
        usual = self.detector.crop_sides[1] if self.detector.crop_sides else max(image.shape)
        [found] = self.detector.find_instances([image], MIN_DETECTION_SCORE, side / usual)
        boxes = map(CropBox, found.centers, found.sides.tolist())
        confidences = np.where(
            found.scores < SURE_DETECTION_SCORE, MIN_UNAIDED_CONFIDENCE, self.min_confidence
        )
        # People who stand close together all get low scores.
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
    """Finds one subject without a detector, by moving a box until its points lie as usual.

    The subject must be about as large as the picture's shorter side.

    Attributes:
        usual_xy: (K, 2), the mean place of each keypoint in the training crops, in [-1, 1].
        weights: (K,), the inverse variance of that place, so that a head counts more than a hand.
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
        """Return the shift and scale from the usual places to the points, by least boxes."""
        xy, weights = detection.peaks[:, 0, :2], self.weights * detection.peaks[:, 0, 2]
        middle, usual_middle = (np.average(each, 0, weights) for each in (xy, self.usual_xy))
        usual = self.usual_xy - usual_middle
        scale = np.sum(weights @ (usual * (xy - middle))) / np.sum(weights @ usual**2)
        scale = max(float(scale), MIN_SIDE / 2)
        return CropBox(middle - scale * usual_middle, 2 * scale)


def _lies_on(box: CropBox, known: PoseDetection) -> bool:
    """Return whether a box is around a subject that is known, or around a part of it."""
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
