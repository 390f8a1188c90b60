"""Find the masks of the selected subjects in the keyframes, one shot after another."""

import math
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from functools import cache, partial
from itertools import groupby
from typing import Any

from components.data.media.recording import Recording
from components.data.motion.analysis import analyze
from components.data.motion.keyframe_choice import sample_evenly
from registry.subjects import UNKNOWN, Candidate, Mask, Prompt
from zoo.tracking.finders.subjects.appearance import Appearance, View
from zoo.tracking.finders.subjects.following import follow_subject, segment_box
from zoo.tracking.finders.subjects.keyframes import Keyframe
from zoo.tracking.finders.subjects.survey import NUM_FRAMES, Survey, is_same_subject

PATIENCE_SECONDS = 1.5  # for which a lost subject is awaited near its last place
MIN_SEARCHED_SECONDS = 1.0  # a shorter absence is not searched with the detector
MAX_SURVEYED_SECONDS = 20.0  # a longer one is searched in pieces, so that no visit is missed
MAX_COMPARED = 4  # candidates per keyframe whose appearance is compared with a lost subject's

# Returns the box of a lost subject in one of some keyframes, if it is there.
FindAgain = Callable[[Sequence[Keyframe]], Prompt | None]


class ShotSearch:
    """Collects the subjects of a recording.

    Args:
        recording: with the user's selection.
        survey: names the subjects.
        segmenter: a ``VideoSegmenter``, which follows them.
        advance: a callback that is called once for each finished keyframe.

    Attributes:
        masks: by subject, and then by the number of a keyframe.
        candidates: the candidate subjects of all shots.
        taken: by subject, the candidate chosen in each shot.
        restarts: by subject, the frames at which its identity may have changed.
        rival_frames: frames in which a model's subject is not the only one of its class.
    """

    def __init__(
        self, recording: Recording, survey: Survey, segmenter: Any, advance: Callable[[], object]
    ) -> None:
        self.masks: dict[int, dict[int, Mask | None]] = defaultdict(dict)
        self.candidates: list[Candidate] = []
        self.taken: dict[int, list[Candidate]] = defaultdict(list)
        self.restarts: dict[int, list[int]] = defaultdict(list)
        self.rival_frames: list[int] = []
        self._recording = recording
        self._survey = survey
        self._segmenter = segmenter
        self._advance = advance
        self._done: set[int] = set()
        self._prompted_labels: set[str] = set()

    def search_all(self, keyframes: Sequence[Keyframe]) -> None:
        """Add the subjects of all shots; prompted shots go first, since they give the class."""
        shots = [list(shot) for _, shot in groupby(keyframes, lambda each: each.shot)]
        for shot in sorted(shots, key=self._has_prompt, reverse=True):
            self.search(shot)

    def search(self, keyframes: Sequence[Keyframe]) -> None:
        """Add the subjects of a shot, given all its keyframes."""
        if self._has_prompt(keyframes):
            self._search_prompted(keyframes)
            return
        selection = self._recording.selection
        candidates = self._survey.find_candidates(keyframes)
        self.candidates += candidates
        chosen = self._choose(keyframes, candidates)
        # A choice among several candidates means one individual, not any member of its class.
        is_individual = bool(selection) and not selection.labels and len(candidates) > 1
        for subject, candidate in chosen.items():
            self.taken[subject].append(candidate)
            prompt = Prompt(candidate.box, candidate.frame)
            self._follow(subject, keyframes, [prompt], gives_up=not is_individual)
        for subject, (number, label, _, _) in chosen.items():
            if is_individual:
                self._search_individual(subject, keyframes)
            elif number == 1 and not selection.labels:
                self._search_gaps(subject, keyframes, partial(self._survey.find_again, label=label))
            else:
                self._search_gaps(subject, keyframes, partial(self._find_any, label))
            self._note_rivals(keyframes, label)

    def choose_start(self, keyframes: Sequence[Keyframe]) -> Candidate | None:
        """Return the one subject that the selection means in a shot, without following it."""
        candidates = self._survey.find_candidates(keyframes)
        self.candidates += candidates
        for subject, candidate in self._choose(keyframes, candidates).items():
            self.taken[subject].append(candidate)
            self._note_rivals(keyframes, candidate.label)
            return candidate
        return None

    def check_selection(self) -> None:
        """Raise ValueError if no shot has a subject of a chosen number or class."""
        selection = self._recording.selection
        selection.check_numbers([each.number for each in self.candidates])
        for subject, label in enumerate(selection.labels, 1):
            if subject not in self.taken:
                found = ", ".join(sorted(self._survey.seen_labels))
                advice = "Choose among these, or give" if found else "Give"
                raise ValueError(
                    f"there is no subject of the class '{label}'; found: {found or 'none'}. "
                    f"{advice} a box around it: --subject LEFT,TOP,WIDTH,HEIGHT@FRAME."
                )

    def get_candidate(self, subject: int, frame: int) -> Candidate | None:
        """Return a subject's candidate in the shot of ``frame``; None if it has none there."""
        cuts = analyze(self._recording).camera.cuts
        shot = bisect_right(cuts, frame)
        taken = self.taken.get(subject, ())
        return next((each for each in taken if bisect_right(cuts, each.frame) == shot), None)

    def _has_prompt(self, keyframes: Sequence[Keyframe]) -> bool:
        prompts = self._recording.selection.all_prompts
        return any(prompt.frame in keyframes[0].shot for prompt in prompts)

    def _choose(
        self, keyframes: Sequence[Keyframe], candidates: Sequence[Candidate]
    ) -> dict[int, Candidate]:
        """Return the selected candidate for each subject, in a shot without prompts."""
        selection = self._recording.selection
        if selection.takes_all or selection.numbers:
            numbers = [c.number for c in candidates] if selection.takes_all else selection.numbers
            return {each.number: each for each in candidates if each.number in numbers}
        if selection.labels:
            found = (self._find_class(keyframes, candidates, [each]) for each in selection.labels)
            return {subject: each for subject, each in enumerate(found, 1) if each}
        preferred = self._prompted_labels or selection.learned_labels
        best = self._find_class(keyframes, candidates, preferred) or next(iter(candidates), None)
        return {1: best} if best else {}

    def _find_class(
        self,
        keyframes: Sequence[Keyframe],
        candidates: Sequence[Candidate],
        labels: Collection[str],
    ) -> Candidate | None:
        """Return the first candidate of these classes, or else a subject that has no number."""
        numbered = next((each for each in candidates if each.label in labels), None)
        known = [label for label in labels if label != UNKNOWN]
        if numbered or not known:
            return numbered
        found = (self._survey.find_class(piece, known) for piece in self._divide(keyframes))
        return next(filter(None, found), None)

    def _note_rivals(self, keyframes: Sequence[Keyframe], label: str) -> None:
        selection = self._recording.selection
        if selection or not selection.learned_choice:
            return
        for keyframe in sample_evenly(keyframes, NUM_FRAMES):
            if len(self._survey.find_boxes(keyframe, label)) > 1:
                self.rival_frames.append(keyframe.number)

    def _search_prompted(self, keyframes: Sequence[Keyframe]) -> None:
        found = []
        for subject, all_prompts in self._recording.selection.prompts.items():
            prompts = [prompt for prompt in all_prompts if prompt.frame in keyframes[0].shot]
            self._follow_prompts(subject, keyframes, prompts)
            if views := self._sample_views(subject, keyframes, [each.frame for each in prompts]):
                boxes = [(keyframe, mask.box) for keyframe, mask in views]
                label = self._survey.classify(boxes)
                keyframe, box = boxes[0]
                self.taken[subject].append(Candidate(0, label, keyframe.number, box))
                self._prompted_labels.add(label)
                found.append(subject)
        for subject in found:
            self._search_individual(subject, keyframes)

    def _follow_prompts(
        self, subject: int, keyframes: Sequence[Keyframe], prompts: Sequence[Prompt]
    ) -> None:
        """Track a subject from each prompted frame through the keyframes nearest to it."""

        def nearest(keyframe: Keyframe) -> int:
            return min((each.frame for each in prompts), key=lambda t: abs(t - keyframe.number))

        for frame, group in groupby(keyframes, nearest) if prompts else ():
            own = self._survey.complete(keyframes, [p for p in prompts if p.frame == frame])
            self._follow(subject, list(group), own, gives_up=False)

    def _sample_views(
        self, subject: int, keyframes: Sequence[Keyframe], first: Collection[int]
    ) -> list[View]:
        """Return a subject's views in the frames ``first``, followed by a few others."""
        masks = self.masks.get(subject, {})
        views = [(each, mask) for each in keyframes if (mask := masks.get(each.number))]
        others = [view for view in views if view[0].number not in first]
        leading = [view for view in views if view[0].number in first]
        return leading + (sample_evenly(others, NUM_FRAMES) if others else [])

    def _search_individual(self, subject: int, keyframes: Sequence[Keyframe]) -> None:
        """Search the gaps in a subject's track, and accept only a match by appearance."""
        _, label, frame, _ = self.taken[subject][-1]
        views = self._sample_views(subject, keyframes, [frame])
        if label == UNKNOWN or not views:  # without a class, the detector cannot find rivals
            return

        @cache  # most gaps show nobody to compare it with
        def get_appearance() -> Appearance:
            frames = (keyframe for keyframe, _ in views)
            rivals = [
                view for each in frames for view in self._view_unclaimed(each, label, [subject])
            ]
            return Appearance(views, rivals)

        def find_again(piece: Sequence[Keyframe]) -> Prompt | None:
            for keyframe in sample_evenly(piece, NUM_FRAMES):
                if seen := self._view_unclaimed(keyframe, label, list(self.masks)):
                    appearance = get_appearance()
                    best = max(seen, key=appearance.compare)
                    if appearance.matches(best):
                        return Prompt(best[1].box, keyframe.number)
            return None

        self._search_gaps(subject, keyframes, find_again)

    def _view_unclaimed(
        self, keyframe: Keyframe, label: str, subjects: Sequence[int]
    ) -> list[View]:
        """Return the views of class ``label`` in a keyframe, except those of ``subjects``."""
        own = (self.masks[subject].get(keyframe.number) for subject in subjects)
        claimed = [mask.box for mask in own if mask]
        boxes = self._survey.find_boxes(keyframe, label)
        boxes = [box for box in boxes if not any(is_same_subject(box, each) for each in claimed)]
        masks = (segment_box(self._segmenter, keyframe, box) for box in boxes[:MAX_COMPARED])
        return [(keyframe, mask) for mask in masks if mask]

    def _find_any(self, label: str, keyframes: Sequence[Keyframe]) -> Prompt | None:
        found = self._survey.find_class(keyframes, [label])
        return Prompt(found.box, found.frame) if found else None

    def _search_gaps(self, subject: int, keyframes: Sequence[Keyframe], find: FindAgain) -> None:
        pending = self._find_gaps(subject, keyframes)
        while pending:
            gap = pending.pop()
            piece = next(self._divide(gap))
            prompt = find(piece)
            found = self._follow(subject, gap, [prompt], gives_up=True) if prompt else []
            if found:
                self.restarts[subject] += [min(found), max(found) + 1]
            pending += self._find_gaps(subject, gap if len(found) > 1 else gap[len(piece) :])

    def _divide(self, keyframes: Sequence[Keyframe]) -> Iterator[list[Keyframe]]:
        """Yield consecutive keyframes in pieces that are short enough for one survey."""
        length = MAX_SURVEYED_SECONDS * self._recording.fps
        start = keyframes[0].number
        for _, piece in groupby(keyframes, lambda each: (each.number - start) // length):
            yield list(piece)

    def _find_gaps(self, subject: int, keyframes: Sequence[Keyframe]) -> list[list[Keyframe]]:
        masks = self.masks[subject]
        runs = groupby(keyframes, lambda each: masks.get(each.number) is None)
        gaps = [list(run) for is_lost, run in runs if is_lost]
        min_frames = MIN_SEARCHED_SECONDS * self._recording.fps
        return [gap for gap in gaps if gap[-1].number - gap[0].number >= min_frames]

    def _follow(
        self, subject: int, keyframes: Sequence[Keyframe], prompts: Sequence[Prompt], gives_up: bool
    ) -> list[int]:
        """Store the masks that follow from a prompt; return the frames that have got one."""
        patience = PATIENCE_SECONDS * self._recording.fps if gives_up else math.inf
        masks = self.masks[subject]
        for number, mask in follow_subject(self._segmenter, keyframes, prompts, patience):
            masks[number] = mask
            if number not in self._done:
                self._done.add(number)
                self._advance()
        return [each.number for each in keyframes if masks.get(each.number)]
