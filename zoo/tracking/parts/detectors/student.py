"""The default subject finder: DETR and SAM 2 teach a small network, which follows the subject."""

from __future__ import annotations

import math
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from itertools import groupby
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import numpy as np

from components.data.media.recording import Recording
from components.data.motion.analysis import analyze
from components.data.motion.keyframe_choice import sample_evenly, select_spans
from registry.findings import Finding
from registry.roles import DETECTORS
from registry.runtime.progress import track_progress, write_line
from registry.subjects import STUDENT_FINDER, UNKNOWN, Box, Candidate, Mask, Prompt, Subjects
from zoo.tracking.finders.motion.crop_notes import format_frames
from zoo.tracking.finders.students.stretches import drop_unsupported, find_unsure
from zoo.tracking.finders.subjects.keyframes import Keyframe, read_chosen
from zoo.tracking.finders.subjects.routing import route
from zoo.tracking.finders.subjects.shot_search import ShotSearch
from zoo.tracking.finders.subjects.survey import NUM_CUE_FRAMES, NUM_FRAMES, Survey
from zoo.tracking.finders.subjects.tracks import describe_missing, link_masks
from zoo.tracking.parts.detectors.sam2 import SAM2_TINY
from zoo.tracking.parts.detectors.tracked import (
    ANIMALS,
    DETR,
    Tracked,
    describe_choice,
    with_whole_crops,
)

if TYPE_CHECKING:
    from zoo.tracking.finders.students.following import Observer
    from zoo.tracking.finders.students.lessons import Lessons

KEYFRAME_SECONDS = 0.27
MAX_KEYFRAMES = 320  # among which the lessons are chosen
SPAN_LENGTH = 4  # consecutive keyframes per span, if a recording exceeds MAX_KEYFRAMES
FIRST_LESSON_LENGTH = 9  # keyframes around each prompt
MIN_ROUNDS = 4  # for a minute; each doubling of the length adds one
MAX_SURVEYED_SHOTS = 3  # the longest, in which the subject is looked for
MIN_SURE_SHARE = 0.6  # of the keyframes in which the student sees the subject
# Fraction of keyframes that the student may miss, if the detector finds a subject there.
MAX_MISSED_SHARE = 0.5
FALLBACK = "{reason}, so DETR and SAM 2 search the whole recording, which takes longer."
UNSURE = (
    "the student is unsure of the subject in {places}. Check the masks there. If they are wrong, "
    "add a box: --subject LEFT,TOP,WIDTH,HEIGHT@FRAME."
)


class _CannotFollow(Exception):
    """The student is of no use for a recording; the message says why."""


@DETECTORS.register_module("detectors/student")
class Student:
    """Trains a small network on a few of SAM 2's masks, and lets it find the subject in each frame.

    The first masks follow from the user's prompts, or from the subject that ``detectors/tracked``
    would choose in the longest shot. In each further round, the student says where the subject is,
    and SAM 2 draws it in short spans: from all over the recording, and where the student is unsure.
    A mask is taught only if it agrees with the earlier ones in colour, size and motion, and what
    is seen beside it becomes a counter-example. One subject is thus kept across cuts and absences.
    MobileNetV4 is downloaded once (15 MB).

    Short recordings and photographs go to ``detectors/tracked``, and recordings that
    ``detectors/tracked`` would pass on go to ``detectors/motion``. ``detectors/tracked`` also takes
    over, with a note, if several subjects are selected or the student cannot follow the subject.

    Args:
        detector, segmenter, classes, interval, max_interval, input_size: as in
            ``detectors/tracked``.
        min_seconds: a student is trained only for recordings longer than this.
        config: the name or the file of the config of one round.
        frames_per_round: the keyframes that SAM 2 sees in each round after the first.
        max_rounds: the maximum number of rounds. A recording of one minute gets four, and each
            doubling of the length adds one.

    Shapes:
        frames (H, W, 3) uint8 RGB -> Subjects
    Source: none
    """

    fetches_weights = True
    follows_prompt = True
    follows_selection = True

    def __init__(
        self,
        *,
        detector: str = DETR,
        segmenter: str = SAM2_TINY,
        classes: Sequence[str] = ("person", *ANIMALS),
        interval: float = 0.16,
        max_interval: float = 0.4,
        input_size: int | None = None,
        min_seconds: float = 20.0,
        config: str = "subject_student",
        frames_per_round: int = 16,
        max_rounds: int = 7,
    ) -> None:
        self._tracked = Tracked(
            detector=detector,
            segmenter=segmenter,
            classes=classes,
            interval=interval,
            max_interval=max_interval,
            input_size=input_size,
        )
        if min(frames_per_round, max_rounds) < 1:
            raise ValueError("frames_per_round and max_rounds must be 1 or more.")
        self.classes = classes
        self.candidates = self._tracked.candidates
        self.min_seconds = min_seconds
        self.config = config
        self.frames_per_round = frames_per_round
        self.max_rounds = max_rounds

    def find(self, recording: Recording) -> Subjects:
        """Return the selected subject, with a track for each shot and each time in view.

        Raises:
            ConfigError, ValueError: as for ``detectors/tracked``.
        """
        tracked = self._tracked
        return route(recording, tracked.static, tracked.moving, tracked, self)

    def follow(self, recording: Recording, survey: Survey) -> Subjects:
        """Return the student's tracks; none for a short recording, or with a note on failure."""
        is_short = recording.num_frames <= self.min_seconds * recording.fps
        if is_short or analyze(recording).camera.takes_photographs:
            return Subjects()
        try:
            return self._follow_with_student(recording, survey)
        except _CannotFollow as error:
            note = Finding("student_unavailable", FALLBACK, "note", reason=str(error))
        name = recording.path if recording.is_on_disk else "the recording"
        write_line(f"{name}: {note}")  # before the wait, not after it
        return Subjects(notes=[note])

    def _follow_with_student(self, recording: Recording, survey: Survey) -> Subjects:
        from zoo.tracking.finders.students.lessons import Lessons  # these import torch
        from zoo.tracking.finders.students.rounds import check_weights, teach_student

        selection = recording.selection
        num_chosen = len(selection.prompts or selection.numbers or selection.labels)
        if selection.takes_all or num_chosen > 1:
            raise _CannotFollow("a student follows only one subject")
        check_weights(self.config)
        step = max(round(KEYFRAME_SECONDS * recording.fps), 1)
        keyframes, shots = _read_keyframes(recording, step)
        search = ShotSearch(recording, survey, None, lambda: None)
        candidate, starts = _choose_starts(recording, survey, search, keyframes, shots)
        detect = partial(_detect, survey, candidate.label)
        lessons = Lessons(keyframes, step, lambda: self._tracked.network, detect)

        def begin() -> None:
            for prompts in starts:
                lessons.begin(prompts, FIRST_LESSON_LENGTH)

        doublings = math.log2(max(recording.num_frames / recording.fps / 60, 1))
        rounds = min(MIN_ROUNDS + int(doublings), self.max_rounds)
        kept = recording.search.work_dir
        with nullcontext(kept) if kept else TemporaryDirectory() as folder:
            observer = teach_student(
                lessons, begin, self.config, Path(folder), rounds, self.frames_per_round
            )
        if observer is None:
            raise _CannotFollow("SAM 2 has drawn no subject for a student to learn")
        _check_student(observer, lessons, recording, survey, candidate)
        found = _find_in_all_frames(observer, recording, candidate)
        count = len(set(lessons.course.asked))
        message = "a small network has learned the subject from {count} frames of SAM 2."
        notes = [
            Finding("student_taught", message, "info", count=count),
            *describe_choice(search, {candidate}, recording),
            *found.notes,
        ]
        return replace(found, notes=notes, candidates=search.candidates)


def _read_keyframes(recording: Recording, step: int) -> tuple[list[Keyframe], list[list[Keyframe]]]:
    """Return the keyframes of all lessons, and those of the longest shots for the detector."""
    numbers = {t for _, t in select_spans([recording.num_frames], MAX_KEYFRAMES, step, SPAN_LENGTH)}
    numbers -= analyze(recording).blank_frames
    prompted = [prompt.frame for prompt in recording.selection.all_prompts]
    shots = [list(group) for _, group in groupby(sorted(numbers), analyze(recording).get_shot)]
    shots = [] if prompted else sorted(shots, key=len, reverse=True)[:MAX_SURVEYED_SHOTS]
    surveyed = [sample_evenly(shot, NUM_CUE_FRAMES) for shot in shots]
    starts = {*prompted, *(t for shot in surveyed for t in shot)}
    for start in starts:  # a first lesson needs more than a short span
        reach = step * (FIRST_LESSON_LENGTH - 1)
        near = range(start - reach, start + reach + 1, step)
        numbers = {t for t in numbers if abs(t - start) > reach or t in starts}
        numbers.update(t for t in near if 0 <= t < recording.num_frames)
    keyframes = read_chosen(recording, numbers | starts, with_motion=starts)
    return keyframes, [[each for each in keyframes if each.number in shot] for shot in surveyed]


def _choose_starts(
    recording: Recording,
    survey: Survey,
    search: ShotSearch,
    keyframes: Sequence[Keyframe],
    shots: Sequence[Sequence[Keyframe]],
) -> tuple[Candidate, list[list[Prompt]]]:
    """Return what the subject is, and the prompts of each frame with which a lesson begins."""
    if prompts := sorted(recording.selection.all_prompts, key=lambda prompt: prompt.frame):
        groups = groupby(prompts, lambda prompt: prompt.frame)
        starts = [survey.complete(keyframes, list(group)) for _, group in groups]
        first = starts[0][0]
        keyframe = next(each for each in keyframes if each.number == first.frame)
        label = survey.classify([(keyframe, first.box)])
        return Candidate(0, label, first.frame, first.box), starts
    for shot in shots:
        if candidate := search.choose_start(shot):
            return candidate, [[Prompt(candidate.box, candidate.frame)]]
    raise _CannotFollow("the frames that were sampled show no such subject")


def _detect(survey: Survey, label: str, keyframe: Keyframe) -> list[Box]:
    return [] if label == UNKNOWN else survey.find_all_boxes(keyframe)


def _check_student(
    observer: Observer, lessons: Lessons, recording: Recording, survey: Survey, candidate: Candidate
) -> None:
    """Raise `_CannotFollow` if the student is often unsure, or misses subjects that are wanted."""
    detections = lessons.assess(observer)
    num_sure = sum(each.is_sure for each in detections.values())
    if num_sure <= MIN_SURE_SHARE * len({*detections, *lessons.course.taught}):
        raise _CannotFollow("a student has stayed unsure of the subject")
    missed = [each for each in lessons.keyframes if each.number not in detections]
    is_individual = recording.selection.prompts or recording.selection.numbers
    if not is_individual and len(missed) > MAX_MISSED_SHARE * len(lessons.keyframes):
        sample = sample_evenly(missed, NUM_FRAMES)
        if all(survey.find_boxes(each, candidate.label) for each in sample):
            raise _CannotFollow("most frames show another subject than a student has learned")


def _find_in_all_frames(observer: Observer, recording: Recording, candidate: Candidate) -> Subjects:
    from zoo.tracking.finders.students.following import Follower

    masks: list[Mask | None] = []
    presence = np.zeros(recording.num_frames)
    frames = track_progress(recording, recording.num_frames, "following the subject")
    for t, found in enumerate(Follower(observer).follow(frames)):
        masks.append(found and Mask(found.mask, found.window))
        presence[t] = found.presence if found else 0
    presence = drop_unsupported(presence, recording.fps)
    masks = [mask if each else None for mask, each in zip(masks, presence)]
    selection = recording.selection
    subject = next(iter(selection.prompts or selection.numbers), 1)
    tracks = []
    for track in link_masks(masks, recording, subject):
        unsure = find_unsure(presence[track.start : track.frames.stop], recording.fps)
        tracks.append(
            with_whole_crops(replace(track, candidate=candidate, unsure=unsure), recording)
        )
    if not tracks:
        raise _CannotFollow("a student has not found the subject in enough consecutive frames")
    notes = describe_missing(tracks, recording)
    if doubted := [track.start + t for track in tracks for each in track.unsure for t in each]:
        notes.append(Finding("unsure_stretches", UNSURE, places=format_frames(doubted)))
    return Subjects(tracks=tracks, notes=notes, finder=STUDENT_FINDER, supervision="DETR and SAM 2")
