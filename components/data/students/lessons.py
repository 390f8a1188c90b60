"""Choose where a teacher draws the subject next, by what its student sees in the keyframes.

A *lesson* is a short span of keyframes. It begins where the student is sure of the subject, so the
teacher is never sent after somebody else, and it leads into the frames of which the student is not.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, islice
from typing import Any

import cv2
import numpy as np

from components.data.motion.keyframe_choice import order_by_distance
from components.data.motion.windows import draw_mask, window_affine
from components.data.students.examples import Example, make_example
from components.data.students.following import Follower, Observer, Sighting
from components.data.subjects.following import follow_subject
from components.data.subjects.keyframes import Keyframe
from components.data.subjects.survey import is_same_subject, measure_overlap
from registry.subjects import Box, Mask, Prompt

SPREAD_LENGTH = 2  # keyframes of a lesson that only adds another part of the recording
UNSURE_LENGTH = 4  # and of one that leads into an unsure stretch
MAX_UNSURE_SHARE = 0.6  # of a round's keyframes
PROMPT_GROWTH = 0.03  # of the student's box to each side, since it may lack a thin part
MIN_AGREEMENT = 0.5  # IoU of student and teacher where a lesson begins
MAX_AREA_JUMP = 2.5  # from one keyframe to the next; after more, the teacher may have slipped
NO_PATIENCE = 0


@dataclass
class Course:
    """What a teacher has done in a recording so far.

    Attributes:
        examples: its masks.
        taught: the number of the frame of each.
        asked: the numbers of all frames that it has seen.
    """

    examples: list[Example] = field(default_factory=list)
    taught: list[int] = field(default_factory=list)
    asked: list[int] = field(default_factory=list)


class Lessons:
    """Gives the lessons of one recording.

    Args:
        keyframes: in the order of time.
        max_step: frames between two of them that a subject can be followed through.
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
        """Teach up to ``length`` keyframes around the one with these points and this box."""
        start = prompts[0].frame
        earlier = list(islice(self._walk(start, -1), 1, (length + 1) // 2))
        later = list(islice(self._walk(start, 1), length - len(earlier)))
        self._teach([*reversed(earlier), *later], prompts)

    def assess(self, observer: Observer) -> dict[int, Sighting]:
        """Return what the student sees in the keyframes, in pixels of their images, by number."""
        follower = Follower(observer)
        sightings = {each.number: follower.find(each.image()) for each in self.keyframes}
        return {number: found for number, found in sightings.items() if found}

    def give(self, sightings: Mapping[int, Sighting], count: int) -> Iterator[int]:
        """Show the teacher ``count`` keyframes, and yield how many each lesson has taken."""
        sure = {t for t, found in sightings.items() if found.is_sure}
        unsure = self._plan_unsure(sure, round(MAX_UNSURE_SHARE * count))
        for span in chain(unsure, self._plan_spread(sure)):
            span = span[:count]
            found = sightings[span[0].number]
            if (box := self._choose_box(span[0], found)) is None:
                span = span[:1]
                self.course.asked.append(span[0].number)
            else:
                self._teach(span, _to_prompts(span[0], found, box), found)
            yield len(span)
            if not (count := count - len(span)):
                return

    def _choose_box(self, keyframe: Keyframe, found: Sighting) -> Box | None:
        """Return the box with which a lesson begins; None if the sighting may be only a part.

        A detector's box of the same subject goes first. With the student's own, whatever it has
        wrongly masked, such as a bicycle beside a child, would be taught to it again.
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
        """Yield spans that lead from a sure keyframe into others, up to ``count`` keyframes."""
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
        """Yield a keyframe, and those after or before it as far as they follow each other."""
        index = self._indices[number]
        last = self.keyframes[index]
        for keyframe in self.keyframes[index::direction]:
            if abs(keyframe.number - last.number) > self._max_step or keyframe.shot != last.shot:
                return
            yield (last := keyframe)

    def _teach(
        self, span: Sequence[Keyframe], prompts: Sequence[Prompt], seen: Sighting | None = None
    ) -> None:
        """Add the teacher's masks of a span; none if it contradicts what the student has seen."""
        course = self.course
        course.asked += [keyframe.number for keyframe in span]
        last_area = None
        for number, mask in follow_subject(self._get_segmenter(), span, prompts, NO_PATIENCE):
            if mask is None:
                continue
            keyframe = self.keyframes[self._indices[number]]
            mask = Mask(mask.pixels, _scale(mask.window, _measure_scale(keyframe)))
            if seen is not None:  # the user's own prompt needs no such guards
                area = _measure_area(mask)
                if not (_agrees(seen, mask) if last_area is None else _is_alike(area, last_area)):
                    return
                last_area = area
            example = make_example(keyframe.image(), mask.pixels.astype(np.float32), mask.window)
            if example is not None and number not in course.taught:
                course.examples.append(example)
                course.taught.append(number)


def _to_prompts(keyframe: Keyframe, found: Sighting, box: Box) -> list[Prompt]:
    """Return a box, and the point that lies deepest in the mask of a sighting."""
    to_frame = 1 / _measure_scale(keyframe)
    depth = cv2.distanceTransform(np.pad(found.mask, 1).astype(np.uint8), cv2.DIST_L2, 3)
    row, column = np.unravel_index(depth[1:-1, 1:-1].argmax(), found.mask.shape)
    x, y, _ = window_affine(found.window, found.mask.shape) @ (column, row, 1)
    return [Prompt(box, keyframe.number), Prompt(_scale((x, y, 0, 0), to_frame), keyframe.number)]


def _agrees(seen: Sighting, mask: Mask) -> bool:
    drawn = draw_mask(mask, seen.window, seen.mask.shape)
    return bool((drawn & seen.mask).sum() >= MIN_AGREEMENT * (drawn | seen.mask).sum())


def _is_alike(area: float, other: float) -> bool:
    return max(area, other) <= MAX_AREA_JUMP * min(area, other)


def _measure_area(mask: Mask) -> float:
    return float(mask.pixels.mean() * mask.window[2] * mask.window[3])


def _measure_scale(keyframe: Keyframe) -> float:
    """Return the pixels of a keyframe's image for one of its frame."""
    return float(keyframe.image().shape[1] / keyframe.size[0])


def _scale(box: Sequence[float], factor: float) -> Box:
    left, top, width, height = (float(factor * value) for value in box)
    return left, top, width, height
