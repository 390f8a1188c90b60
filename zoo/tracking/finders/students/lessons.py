"""Choose the keyframes that the teacher segments next, from the student's detections.

A *lesson* is a short span of keyframes. It begins at a confident detection of the student, and
leads into frames with unsure ones. The teacher segments whatever it is prompted with, so its mask
does not confirm the detection, and one wrong lesson would reinforce the student's mistake. Every
mask must therefore agree with the masks that derive from the user's choice. Any other detection by
the student or the detector in the same frame is a *rival*, which serves as a negative example.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, islice, pairwise
from typing import Any

import cv2
import numpy as np

from components.data.motion.keyframe_choice import order_by_distance
from components.data.motion.windows import (
    box_centers,
    draw_mask,
    share_inside,
    window_affine,
)
from registry.subjects import Box, Mask, Prompt
from registry.type_aliases import Array
from zoo.tracking.finders.students.examples import WHITE, Example, make_example
from zoo.tracking.finders.students.following import Follower, Observer, SubjectDetection
from zoo.tracking.finders.subjects.appearance import Appearance, View
from zoo.tracking.finders.subjects.following import follow_subject
from zoo.tracking.finders.subjects.keyframes import Keyframe
from zoo.tracking.finders.subjects.survey import is_same_subject, measure_overlap
from zoo.tracking.finders.subjects.tracks import MAX_LEAP

SPREAD_LENGTH = 2  # keyframes of a lesson that only adds another part of the recording
UNSURE_LENGTH = 4  # keyframes of a lesson that leads into an unsure stretch
MAX_UNSURE_SHARE = 0.6  # of a round's keyframes
PROMPT_GROWTH = 0.03  # margin on each side of the student's box, which may miss a thin part
MIN_AGREEMENT = 0.5  # IoU of student and teacher where a lesson begins
# Area ratio between successive keyframes; above it, the teacher may have drifted.
MAX_AREA_JUMP = 2.5
MAX_SIZE_RATIO = 2.0  # between a new subject length and the nearest length among the examples
# Fraction of either box within the other; above it, a box may be the subject.
MAX_RIVAL_OVERLAP = 0.5
SEARCH_INTERVAL = 4  # keyframes; a search costs as much as following through a hundred
NO_PATIENCE = 0


@dataclass
class Course:
    """The teacher's annotations of a recording so far.

    Attributes:
        examples: the frames with the teacher's masks.
        taught: the frame number of each example.
        asked: the numbers of all frames that the teacher was given.
    """

    examples: list[Example] = field(default_factory=list)
    taught: list[int] = field(default_factory=list)
    asked: list[int] = field(default_factory=list)


class Lessons:
    """Chooses the lessons of one recording, and runs the teacher on them.

    Args:
        keyframes: in the order of time.
        max_step: the largest gap between keyframes, in frames, across which a subject is tracked.
        get_segmenter: returns a ``VideoSegmenter``.
        detect: returns a detector's boxes in a keyframe.

    Attributes:
        course: what has been taught.
    """

    def __init__(
        self,
        keyframes: Sequence[Keyframe],
        max_step: int,
        get_segmenter: Callable[[], Any],
        detect: Callable[[Keyframe], Sequence[Box]],
    ) -> None:
        self.keyframes = keyframes
        self.course = Course()
        self._detect = detect
        self._max_step = max_step
        self._get_segmenter = get_segmenter
        self._indices = {keyframe.number: index for index, keyframe in enumerate(keyframes)}

    def begin(self, prompts: Sequence[Prompt], length: int) -> None:
        """Annotate up to ``length`` keyframes around the frame of ``prompts``."""
        start = prompts[0].frame
        earlier = list(islice(self._walk(start, -1), 1, (length + 1) // 2))
        later = list(islice(self._walk(start, 1), length - len(earlier)))
        span = [*reversed(earlier), *later]
        self._teach(self._draw(span, prompts))  # the user's own prompt needs no guards
        self.course.asked += [keyframe.number for keyframe in span]

    def assess(self, observer: Observer) -> dict[int, SubjectDetection]:
        """Return the student's detections by frame number, in pixels of the keyframe images."""
        follower = Follower(observer, search_interval=SEARCH_INTERVAL)
        detections = follower.follow(each.image() for each in self.keyframes)
        return {each.number: found for each, found in zip(self.keyframes, detections) if found}

    def give(self, observer: Observer, count: int) -> Iterator[int]:
        """Run the teacher on ``count`` keyframes, and yield the length of each lesson."""
        detections = self.assess(observer)
        sure = self._select_agreeing(detections)
        unsure = self._plan_unsure(sure, round(MAX_UNSURE_SHARE * count))
        for span in chain(unsure, self._plan_spread(sure)):
            span = span[:count]
            found = detections[span[0].number]
            if (box := self._choose_box(span[0], found)) is None:
                span = span[:1]
            else:
                self._teach(self._draw_agreeing(span, found, box), observer)
            self.course.asked += [keyframe.number for keyframe in span]
            yield len(span)
            if not (count := count - len(span)):
                return

    def _select_agreeing(self, detections: Mapping[int, SubjectDetection]) -> set[int]:
        """Return the keyframes with a sure detection that agrees with what has been taught.

        A detection agrees if it has the colours and about the size of a taught mask, or if it
        continues another agreeing detection. Lighting and distance may thus change gradually.
        """
        taught = [
            (keyframe, Mask(example.decode_mask() > WHITE / 2, keyframe.window))
            for keyframe, example in zip(map(self._get, self.course.taught), self.course.examples)
        ]
        appearance = Appearance(taught)
        lengths = np.array([max(mask.box[2:]) for _, mask in taught])
        views = {t: _to_view(self._get(t), each) for t, each in detections.items() if each.is_sure}
        agreeing = {
            t
            for t, view in views.items()
            if _measure_ratio(max(view[1].box[2:]), lengths).min() <= MAX_SIZE_RATIO
            and appearance.matches(view)
        }
        for direction in (1, -1):
            for last, t in pairwise(sorted(views)[::direction]):
                is_next = last in agreeing and self._are_neighbours(views[last][0], views[t][0])
                if is_next and t not in agreeing and _continues(views[last], views[t]):
                    agreeing.add(t)
        return agreeing

    def _choose_box(self, keyframe: Keyframe, found: SubjectDetection) -> Box | None:
        """Return the box prompt of a lesson; None if ``found`` may be only part of the subject.

        The detector's box of the same subject is preferred. The student's box would reinforce the
        student's mistakes, such as masking a bicycle beside a child.
        """
        left, top, width, height = own = _scale(found.box, 1 / _measure_scale(keyframe))
        best = max(self._detect(keyframe), key=lambda box: measure_overlap(box, own), default=None)
        if best is not None and is_same_subject(best, own):
            return best
        length = max(width, height)
        smallest = min((each.share for each in self.course.examples), default=0)
        if length < smallest * max(keyframe.size):
            return None
        margin = PROMPT_GROWTH * length
        return left - margin, top - margin, width + 2 * margin, height + 2 * margin

    def _plan_unsure(self, sure: set[int], count: int) -> Iterator[list[Keyframe]]:
        """Yield spans from a sure keyframe into unsure ones, up to ``count`` keyframes in all."""
        spans = {}
        for start, direction in ((t, direction) for t in sure for direction in (1, -1)):
            span = list(islice(self._walk(start, direction), UNSURE_LENGTH))
            while len(span) > 1 and span[-1].number in sure:
                span.pop()
            if len(span) > 1 and span[1].number not in sure:
                spans[span[1].number] = span
        for number in order_by_distance(spans, self.course.asked):
            if number not in self.course.asked and len(spans[number]) <= count:
                count -= len(spans[number])
                yield spans[number]

    def _plan_spread(self, sure: set[int]) -> Iterator[list[Keyframe]]:
        for number in order_by_distance(sure, self.course.asked):
            if number not in self.course.asked:
                yield list(islice(self._walk(number, 1), SPREAD_LENGTH))

    def _walk(self, number: int, direction: int) -> Iterator[Keyframe]:
        """Yield a keyframe and its successors in ``direction``, up to the first gap or cut."""
        index = self._indices[number]
        last = self.keyframes[index]
        for keyframe in self.keyframes[index::direction]:
            if not self._are_neighbours(last, keyframe):
                return
            yield (last := keyframe)

    def _are_neighbours(self, keyframe: Keyframe, other: Keyframe) -> bool:
        return abs(keyframe.number - other.number) <= self._max_step and keyframe.shot == other.shot

    def _get(self, number: int) -> Keyframe:
        return self.keyframes[self._indices[number]]

    def _draw(self, span: Sequence[Keyframe], prompts: Sequence[Prompt]) -> Iterator[View]:
        """Yield the teacher's masks of a span, the prompted one first."""
        for number, mask in follow_subject(self._get_segmenter(), span, prompts, NO_PATIENCE):
            if mask is not None:
                yield self._get(number), mask

    def _draw_agreeing(
        self, span: Sequence[Keyframe], found: SubjectDetection, box: Box
    ) -> Iterator[View]:
        """Yield the teacher's masks of a span, until one disagrees with the previous mask."""
        last = _to_view(span[0], found)
        for view in self._draw(span, _to_prompts(span[0], found, box)):
            is_first = view[0] is span[0]
            if not (_covers(last[1], view[1]) if is_first else _continues(last, view)):
                return
            yield (last := view)

    def _teach(self, views: Iterable[View], observer: Observer | None = None) -> None:
        """Add the masks of one lesson as examples, each with its rivals."""
        for index, (keyframe, mask) in enumerate(views):
            if keyframe.number in self.course.taught:
                continue
            image = keyframe.image()
            scale = _measure_scale(keyframe)
            # The detector is slow, so use only the first keyframe, on which it has already run.
            boxes = [_scale(box, scale) for box in self._detect(keyframe)] if index == 0 else []
            if observer is not None:
                boxes += [each.box for each in observer.list_candidates(image) if each.is_present]
            rivals = [box for box in boxes if _is_apart(box, _scale(mask.box, scale))]
            pixels = mask.pixels.astype(np.float32)
            window = _scale(mask.window, scale)
            if example := make_example(image, pixels, window, rivals=rivals):
                self.course.examples.append(example)
                self.course.taught.append(keyframe.number)


def _to_view(keyframe: Keyframe, found: SubjectDetection) -> View:
    return keyframe, Mask(found.mask, _scale(found.window, 1 / _measure_scale(keyframe)))


def _to_prompts(keyframe: Keyframe, found: SubjectDetection, box: Box) -> list[Prompt]:
    """Return two prompts: ``box``, and the point of the mask farthest from its boundary."""
    to_frame = 1 / _measure_scale(keyframe)
    depth = cv2.distanceTransform(np.pad(found.mask, 1).astype(np.uint8), cv2.DIST_L2, 3)
    row, column = np.unravel_index(depth[1:-1, 1:-1].argmax(), found.mask.shape)
    x, y, _ = window_affine(found.window, found.mask.shape[::-1]) @ (column, row, 1)
    return [Prompt(box, keyframe.number), Prompt(_scale((x, y, 0, 0), to_frame), keyframe.number)]


def _covers(seen: Mask, mask: Mask) -> bool:
    pixels = seen.pixels
    drawn = draw_mask(mask, seen.window, pixels.shape[::-1])
    return bool((drawn & pixels).sum() >= MIN_AGREEMENT * (drawn | pixels).sum())


def _continues(earlier: View, view: View) -> bool:
    """Return whether two neighbouring keyframes show one subject, by size, motion and colour."""
    (_, before), (_, after) = earlier, view
    step = np.linalg.norm(box_centers(after.box) - box_centers(before.box))
    return bool(
        _measure_ratio(after.area, before.area) <= MAX_AREA_JUMP
        and step <= MAX_LEAP * max(*before.box[2:], *after.box[2:])
        and Appearance([earlier]).matches(view)
    )


def _is_apart(box: Box, other: Box) -> bool:
    return max(share_inside(box, other), share_inside(other, box)) < MAX_RIVAL_OVERLAP


def _measure_ratio(value: float, others: Array | float) -> Array:
    """Return the ratio of the larger to the smaller, for ``value`` and each of ``others``."""
    return np.asarray(np.maximum(value, others) / np.minimum(value, others))


def _measure_scale(keyframe: Keyframe) -> float:
    """Return the width of a keyframe's image divided by the width of the original frame."""
    return float(keyframe.image().shape[1] / keyframe.size[0])


def _scale(box: Sequence[float], factor: float) -> Box:
    left, top, width, height = (float(factor * value) for value in box)
    return left, top, width, height
