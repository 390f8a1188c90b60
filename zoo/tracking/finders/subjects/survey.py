"""Run a detector on a few keyframes of a shot, to classify and rank its subjects."""

from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import cache
from typing import Any, NamedTuple

import numpy as np

from components.data.motion.keyframe_choice import sample_evenly
from components.data.motion.windows import box_centers, move_window, share_inside
from registry.subjects import UNKNOWN, Box, Candidate, Mask, Prompt
from zoo.tracking.finders.subjects.keyframes import Keyframe

NUM_FRAMES = 3  # of a shot, on which the detector runs
NUM_CUE_FRAMES = 9  # frames for the label-free cues; they include the detector's frames
MAX_CANDIDATES = 8
SURE_CONFIDENCE = 0.9
CONFIDENCE_POWER = 4  # DETR gives 0.8 to many false positives
STILL_WEIGHT = 0.1  # weight of a subject whose box contains no motion
MIN_MOVING_SHARE = 0.15  # fraction of all motion in a box, from which the cues are not consulted
MIN_LARGE_AREA = 0.2  # fraction of the frame in a box, from which the cues are not consulted
MIN_RELATIVE_AREA = 0.1  # of the main subject's box; smaller ones are bystanders
MAX_OVERLAP = 0.8  # of a box within a better one of its class; with more, it is the same subject
MIN_CUE_OVERLAP = 0.5  # of the cues' box, within a detection that shows the same subject
MIN_STABILITY = 0.45  # of the first mask; with less, further frames are tried
SAMPLE_SIZE = (32, 32)  # pixels at which a box's motion is measured
BORDER_SHARE = 0.01  # of the picture's shorter side; a box nearer to the border counts as truncated
CUT_WEIGHT = 0.3  # weight of a truncated subject
HEADLESS_WEIGHT = 0.1  # weight of a subject truncated at the top, which is rarely intended
MIN_SAME_OVERLAP = 0.5  # of each of two boxes around one subject, within the other

Cues = Callable[[Sequence[Keyframe], Prompt | None], Sequence[Mask | None]]


class _Detection(NamedTuple):
    score: float
    frame: int
    detection: Any
    is_clear: bool
    border_weight: float

    @property
    def is_sure(self) -> bool:
        return bool(self.detection.confidence >= SURE_CONFIDENCE)


class Survey:
    """Chooses subjects with a detector, and with label-free cues if it finds no known class.

    Args:
        detector: an ``ObjectDetector``.
        cues: returns a rough mask of the subject in each of some keyframes.
        stability: returns the segmenter's stability score for a box in a keyframe, up to 1.
    """

    def __init__(
        self, detector: Any, cues: Cues, stability: Callable[[Keyframe, Box], float]
    ) -> None:
        self._detector = detector
        self._cues = cues
        self._stability = stability
        self._sightings: dict[int, list[_Detection]] = {}

    def knows_subject(self, keyframes: Sequence[Keyframe], share: float = 0.5) -> bool:
        """Return whether one confident, prominent class leads in over ``share`` of the frames."""
        frames = [self._look(keyframe) for keyframe in sample_evenly(keyframes, NUM_FRAMES)]
        best = [rows[0].detection for rows in frames if rows and rows[0].is_clear]
        labels = [each.label for each in best if each.label_confidence >= SURE_CONFIDENCE]
        return any(labels.count(label) > share * len(frames) for label in labels)

    def find_candidates(self, keyframes: Sequence[Keyframe]) -> list[Candidate]:
        """Return the subjects of a shot, the most prominent first."""
        frames = [self._look(keyframe) for keyframe in sample_evenly(keyframes, NUM_FRAMES)]
        detections = sorted((row for rows in frames for row in rows), key=lambda row: -row.score)
        main = detections[0] if detections else None
        if not (main and main.is_clear) and (boxes := self._find_cue_boxes(keyframes)):
            main = next((row for row in detections if _agrees(row, boxes)), None)
            if main is None and _is_crowd(frames, boxes):
                main = next(row for row in detections if _is_held(row, boxes))
            if main is None:
                # the largest is likeliest to be whole, but may include a neighbour
                ranked = sorted(boxes.items(), key=lambda item: _area(item[1]))
                return [Candidate(1, UNKNOWN, *ranked[2 * len(ranked) // 3])]
        if main is None:
            return []
        whole = _prefer_whole(main, detections)
        if whole.border_weight == HEADLESS_WEIGHT:  # such legs mostly walk beside the subject
            further = map(self._look, sample_evenly(keyframes, NUM_CUE_FRAMES))
            whole = _prefer_whole(main, [row for rows in further for row in rows])
        main = self._choose_start(keyframes, whole)
        nearest_first = [self._sightings[main.frame], *frames]
        others = max((_find_others(rows, main) for rows in nearest_first), key=len)
        return [
            Candidate(number, row.detection.label, row.frame, row.detection.box)
            for number, row in enumerate([main, *others][:MAX_CANDIDATES], 1)
        ]

    def find_again(self, keyframes: Sequence[Keyframe], label: str) -> Prompt | None:
        """Return a prompt for a confident subject of class ``label``, to resume a lost track."""
        if label == UNKNOWN:
            return next((Prompt(c.box, c.frame) for c in self.find_candidates(keyframes)), None)
        rows = (row for each in sample_evenly(keyframes, NUM_FRAMES) for row in self._look(each))
        alike = (row for row in rows if row.is_clear and row.detection.label == label)
        return next((Prompt(row.detection.box, row.frame) for row in alike), None)

    def find_class(self, keyframes: Sequence[Keyframe], labels: Sequence[str]) -> Candidate | None:
        """Return the most prominent subject of these classes, however small; it has no number."""
        for count in (NUM_FRAMES, NUM_CUE_FRAMES):
            rows = (row for each in sample_evenly(keyframes, count) for row in self._look(each))
            alike = [row for row in rows if row.is_sure and row.detection.label in labels]
            alike.sort(key=lambda row: -row.score)
            if alike:
                best = _prefer_whole(alike[0], alike)
                return Candidate(0, best.detection.label, best.frame, best.detection.box)
        return None

    def find_boxes(self, keyframe: Keyframe, label: str) -> list[Box]:
        """Return the boxes of the subjects of a class in a keyframe, the most prominent first."""
        rows = self._look(keyframe)
        return [row.detection.box for row in rows if row.is_sure and row.detection.label == label]

    def find_all_boxes(self, keyframe: Keyframe) -> list[Box]:
        """Return the boxes of all classes, since the detector may vary one animal's class."""
        return [row.detection.box for row in self._look(keyframe)]

    def classify(self, views: Sequence[tuple[Keyframe, Box]]) -> str:
        """Return the class of a subject from its boxes in keyframes; the first sure one counts."""
        votes: dict[str, float] = defaultdict(float)
        for keyframe, box in views:
            detections = [row.detection for row in self._look(keyframe)]
            best = max(detections, key=lambda each: measure_overlap(each.box, box), default=None)
            if best is not None and is_same_subject(best.box, box):
                if best.label_confidence >= SURE_CONFIDENCE:
                    return str(best.label)
                votes[best.label] += best.label_confidence
        return max(votes, key=votes.__getitem__, default=UNKNOWN)

    @property
    def seen_labels(self) -> set[str]:
        """The classes of which the detector has been sure so far."""
        rows = (row for rows in self._sightings.values() for row in rows)
        return {row.detection.label for row in rows if row.is_sure}

    def complete(self, keyframes: Sequence[Keyframe], prompts: Sequence[Prompt]) -> list[Prompt]:
        """Add a box to the points of one frame, which alone might mean a shirt or an ear."""
        if not all(prompt.is_point for prompt in prompts):
            return list(prompts)
        point = prompts[0]
        keyframe = next(each for each in keyframes if each.number == point.frame)
        boxes = [row.detection.box for row in self._look(keyframe)]
        if not any(_offset(point, box) <= 1 for box in boxes):
            nearest = sorted(keyframes, key=lambda each: abs(each.number - point.frame))
            frames = sorted(nearest[:NUM_FRAMES], key=lambda each: each.number)
            masks = dict(zip((each.number for each in frames), self._cues(frames, point)))
            mask = masks[point.frame]
            boxes = [mask.box] if mask else []
        boxes = [box for box in boxes if all(_offset(each, box) <= 1 for each in prompts)]
        boxes.sort(key=lambda box: _offset(point, box))
        return [*(Prompt(box, point.frame) for box in boxes[:1]), *prompts]

    def _choose_start(self, keyframes: Sequence[Keyframe], main: _Detection) -> _Detection:
        """Return another detection if ``main`` has an unstable mask, which tracking inherits."""
        by_number = {keyframe.number: keyframe for keyframe in keyframes}
        stability = cache(lambda row: self._stability(by_number[row.frame], row.detection.box))
        if len(keyframes) == 1 or not main.is_clear or stability(main) >= MIN_STABILITY:
            return main
        frames = sample_evenly(keyframes, NUM_CUE_FRAMES)
        best = (_prefer_whole(rows[0], rows) for rows in map(self._look, frames) if rows)
        alike = [row for row in best if row.detection.label == main.detection.label]
        alike.sort(key=lambda row: -row.score)
        starts = [main, *alike[:NUM_FRAMES]]
        return max(starts, key=lambda row: row.score * row.border_weight * stability(row))

    def _look(self, keyframe: Keyframe) -> list[_Detection]:
        """Return the distinct detections of a keyframe, the best first."""
        if keyframe.number not in self._sightings:
            detections = self._detector.detect(*keyframe.cut(keyframe.window))
            rows = sorted((_rate(each, keyframe) for each in detections), key=lambda r: -r.score)
            self._sightings[keyframe.number] = [
                row for i, row in enumerate(rows) if not any(_repeats(row, r) for r in rows[:i])
            ]
        return self._sightings[keyframe.number]

    def _find_cue_boxes(self, keyframes: Sequence[Keyframe]) -> dict[int, Any]:
        frames = sample_evenly(keyframes, NUM_CUE_FRAMES)
        pairs = zip(frames, self._cues(frames, None))
        return {key.number: mask.box for key, mask in pairs if mask}


def is_same_subject(box: Box, other: Box) -> bool:
    """Return whether two boxes of one frame are around the same subject."""
    return measure_overlap(box, other) >= MIN_SAME_OVERLAP


def measure_overlap(box: Box, other: Box) -> float:
    """Return the intersection of two boxes, as a fraction of the larger one."""
    return min(share_inside(box, other), share_inside(other, box))


def _rate(detection: Any, keyframe: Keyframe) -> _Detection:
    """Score a detection by its confidence, its size, its place, and how much of it moves."""
    box = detection.box
    area = _area(box) / _area(keyframe.window)
    moving_share = 1.0
    if keyframe.moving is not None and keyframe.moving.any():
        inside = move_window(keyframe.moving, keyframe.window, box, SAMPLE_SIZE)
        moving_share = area * inside.mean() / keyframe.moving.mean()
    centrality = 1 - np.linalg.norm(box_centers(box) / keyframe.size - 0.5)
    prominence = area**0.5 * centrality * (STILL_WEIGHT + moving_share)
    is_prominent = moving_share >= MIN_MOVING_SHARE or area >= MIN_LARGE_AREA
    is_clear = is_prominent and detection.confidence >= SURE_CONFIDENCE
    score = float(detection.confidence**CONFIDENCE_POWER * prominence)
    return _Detection(score, keyframe.number, detection, is_clear, _weigh_border(box, keyframe))


def _weigh_border(box: Box, keyframe: Keyframe) -> float:
    """Return 1 for a box within the picture, and less for one that reaches its border."""
    corner, size = np.reshape(keyframe.picture or keyframe.window, (2, 2))
    margins = np.hstack((box[:2] - corner, corner + size - box[:2] - box[2:]))
    left, top, right, bottom = margins < BORDER_SHARE * size.min()
    if top:
        return HEADLESS_WEIGHT
    return CUT_WEIGHT if left or right or bottom else 1.0


def _prefer_whole(main: _Detection, rows: Sequence[_Detection]) -> _Detection:
    """Prefer a lower-scored whole detection to a truncated ``main``, unless it is much smaller."""
    min_area = MIN_RELATIVE_AREA * _area(main.detection.box)
    lesser = (row for row in rows if row.is_sure and row.score <= main.score)
    rivals = [row for row in lesser if _area(row.detection.box) >= min_area]
    return max([main, *rivals], key=lambda row: row.score * row.border_weight)


def _repeats(row: _Detection, better: _Detection) -> bool:
    boxes = row.detection.box, better.detection.box
    overlaps = share_inside(*boxes), share_inside(*boxes[::-1])
    is_same_class = row.detection.label == better.detection.label
    return (max(overlaps) if is_same_class else min(overlaps)) > MAX_OVERLAP


def _agrees(row: _Detection, cue_boxes: dict[int, Box]) -> bool:
    return share_inside(_get_nearest(cue_boxes, row.frame), row.detection.box) >= MIN_CUE_OVERLAP


def _is_crowd(frames: Sequence[Sequence[_Detection]], cue_boxes: dict[int, Box]) -> bool:
    """Return whether several known subjects fill the cues' box in every frame.

    Passengers fill only a part of their boat, which then remains the subject.
    """
    shares = []
    for rows in frames:
        held = np.array([row.detection.box for row in rows if _is_held(row, cue_boxes)])
        if len(held) < 2:
            return False
        corner = held[:, :2].min(axis=0)
        size = (held[:, :2] + held[:, 2:]).max(axis=0) - corner
        shares.append(share_inside(_get_nearest(cue_boxes, rows[0].frame), (*corner, *size)))
    return bool(np.mean(shares) >= MIN_CUE_OVERLAP)


def _is_held(row: _Detection, cue_boxes: dict[int, Box]) -> bool:
    box = _get_nearest(cue_boxes, row.frame)
    return row.is_sure and share_inside(row.detection.box, box) >= MIN_CUE_OVERLAP


def _get_nearest(boxes: dict[int, Box], frame: int) -> Box:
    return boxes[min(boxes, key=lambda each: abs(each - frame))]


def _find_others(rows: Sequence[_Detection], main: _Detection) -> list[_Detection]:
    """Return the detections of one frame without the one that is likeliest the main subject."""
    min_area = MIN_RELATIVE_AREA * _area(main.detection.box)
    alike = [row for row in rows if row.detection.label == main.detection.label]
    center = box_centers(main.detection.box)
    alike.sort(key=lambda row: float(np.linalg.norm(box_centers(row.detection.box) - center)))
    if not alike:  # the main subject may be among the rows with another class
        return []
    own = alike[0]
    sure = (row for row in rows if row != own and row.is_sure)
    return [row for row in sure if _area(row.detection.box) >= min_area]


def _offset(point: Prompt, box: Box) -> float:
    """Return how far a point lies from the centre of a box; 1 on its edge."""
    return float(np.max(2 * np.abs(point.center - box_centers(box)) / np.maximum(box[2:], 1)))


def _area(box: Box) -> float:
    return box[2] * box[3]
