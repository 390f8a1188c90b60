"""Find the masks of the selected subjects in the keyframes, one shot after another."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Sequence
from itertools import groupby
from typing import Any

from components.data.subjects.following import follow_subject
from components.data.subjects.footage import Footage
from components.data.subjects.keyframes import Keyframe
from components.data.subjects.survey import Survey
from registry.subjects import Candidate, Mask, Prompt

PATIENCE_SECONDS = 1.5  # for which a lost subject is awaited near its last place
MIN_SEARCHED_SECONDS = 1.0  # a shorter absence is not searched with the detector
MAX_SURVEYED_SECONDS = 20.0  # a longer one is searched in pieces, so that no visit is missed


class ShotSearch:
    """Collects the subjects of a recording.

    Args:
        footage: the recording, with the user's selection.
        survey: names the subjects.
        segmenter: a ``VideoSegmenter``, which follows them.
        advance: is called once for each keyframe that is done.

    Attributes:
        masks: by subject, and then by the number of a keyframe.
        candidates: those of all shots.
        restarts: frames at which the detector's subject may be another than before.
    """

    def __init__(
        self, footage: Footage, survey: Survey, segmenter: Any, advance: Callable[[], object]
    ) -> None:
        self.masks: dict[int, dict[int, Mask | None]] = defaultdict(dict)
        self.candidates: list[Candidate] = []
        self.restarts: list[int] = []
        self._footage = footage
        self._survey = survey
        self._segmenter = segmenter
        self._advance = advance
        self._done: set[int] = set()

    def search(self, keyframes: Sequence[Keyframe]) -> None:
        """Add the subjects of a shot, given all its keyframes."""
        selection = self._footage.selection
        shot = keyframes[0].shot
        if any(prompt.frame in shot for prompt in selection.all_prompts):
            for subject, prompts in selection.prompts.items():
                self._follow_prompts(subject, keyframes, [p for p in prompts if p.frame in shot])
            return
        candidates = self._survey.find_candidates(keyframes)
        self.candidates += candidates
        numbers = selection.numbers or (1,)
        chosen = [each for each in candidates if selection.takes_all or each.number in numbers]
        # The detector cannot tell which of several subjects has come back.
        is_free = not selection or len(candidates) == 1
        for number, label, frame, box in chosen:
            self._follow(number, keyframes, [Prompt(box, frame)], gives_up=is_free)
            if is_free:
                self._search_gaps(number, keyframes, label)

    def _follow_prompts(
        self, subject: int, keyframes: Sequence[Keyframe], prompts: Sequence[Prompt]
    ) -> None:
        """Follow a subject from each prompted frame through the keyframes nearest to that."""

        def nearest(keyframe: Keyframe) -> int:
            return min((each.frame for each in prompts), key=lambda t: abs(t - keyframe.number))

        for frame, group in groupby(keyframes, nearest) if prompts else ():
            own = self._survey.complete(keyframes, [p for p in prompts if p.frame == frame])
            self._follow(subject, list(group), own, gives_up=False)

    def _search_gaps(self, subject: int, keyframes: Sequence[Keyframe], label: str) -> None:
        pending = self._find_gaps(subject, keyframes)
        while pending:
            gap = pending.pop()
            limit = gap[0].number + MAX_SURVEYED_SECONDS * self._footage.fps
            piece = [keyframe for keyframe in gap if keyframe.number <= limit]
            prompt = self._survey.find_again(piece, label)
            found = self._follow(subject, gap, [prompt], gives_up=True) if prompt else []
            if found:
                self.restarts += [min(found), max(found) + 1]
            pending += self._find_gaps(subject, gap if len(found) > 1 else gap[len(piece) :])

    def _find_gaps(self, subject: int, keyframes: Sequence[Keyframe]) -> list[list[Keyframe]]:
        masks = self.masks[subject]
        runs = groupby(keyframes, lambda each: masks.get(each.number) is None)
        gaps = [list(run) for is_lost, run in runs if is_lost]
        min_frames = MIN_SEARCHED_SECONDS * self._footage.fps
        return [gap for gap in gaps if gap[-1].number - gap[0].number >= min_frames]

    def _follow(
        self, subject: int, keyframes: Sequence[Keyframe], prompts: Sequence[Prompt], gives_up: bool
    ) -> list[int]:
        """Store the masks that follow from a prompt; return the frames that have got one."""
        patience = PATIENCE_SECONDS * self._footage.fps if gives_up else math.inf
        masks = self.masks[subject]
        for number, mask in follow_subject(self._segmenter, keyframes, prompts, patience):
            masks[number] = mask
            if number not in self._done:
                self._done.add(number)
                self._advance()
        return [each.number for each in keyframes if masks.get(each.number)]
