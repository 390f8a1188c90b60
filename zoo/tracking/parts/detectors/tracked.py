"""A subject finder for any recording: DETR names the subjects, and SAM 2 follows them."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from components.data.media.recording import Recording
from components.data.motion.analysis import analyze
from components.data.motion.windows import (
    MIN_FIT,
    box_centers,
    enclose_boxes,
    follow_boxes,
)
from registry.findings import Finding
from registry.roles import DETECTORS
from registry.runtime.progress import progress_bar
from registry.subjects import (
    POINTING_HINT,
    TRACKED_FINDER,
    UNKNOWN,
    Box,
    Candidate,
    Subjects,
    SubjectTrack,
)
from zoo.tracking.finders.motion.crop_notes import format_frames
from zoo.tracking.finders.subjects.choice_checks import describe_unclear_choice
from zoo.tracking.finders.subjects.find import BOX_HINT
from zoo.tracking.finders.subjects.following import measure_stability
from zoo.tracking.finders.subjects.keyframes import Keyframe, read_keyframes
from zoo.tracking.finders.subjects.routing import route
from zoo.tracking.finders.subjects.shot_search import ShotSearch
from zoo.tracking.finders.subjects.survey import Survey
from zoo.tracking.finders.subjects.tracks import (
    describe_brief,
    describe_pieces,
    describe_tracks,
    jumps_often,
    link_masks,
)
from zoo.tracking.parts.detectors.features import Features
from zoo.tracking.parts.detectors.motion import Motion
from zoo.tracking.parts.detectors.sam2 import SAM2_TINY, check_input_size

DETR = "hf:facebook/detr-resnet-50@1d5f47bd3bdd2c4bbfa585418ffe6da5028b4c0b"
ANIMALS = ("bird", "cat", "dog", "horse", "sheep", "cow", "elephant", "bear", "zebra", "giraffe")
MAX_LISTED_SHOTS = 3


@DETECTORS.register_module("detectors/tracked")
@dataclass(kw_only=True, eq=False)
class Tracked:
    """Finds people and animals with DETR, and follows their masks with SAM 2.

    It numbers the subjects of each shot, and takes the most prominent unless the user chooses by
    number, class or place. A whole subject goes before one that the frame's border cuts.
    Where DETR knows none, the cues of ``detectors/features`` point at one. The networks run on
    keyframes, and optical flow carries the masks between them. Both have learned from labels, and
    are downloaded once (167 and 156 MB, Apache-2.0).

    For a static camera, the result of ``detectors/motion`` is kept if the picture is monochrome, if
    the subjects are small, or if DETR does not know their class, as with mice and flies. That
    result is not kept if the user names a class, or if DETR sees the class that a model has
    learned.

    Args:
        detector, segmenter: a DETR and a SAM 2 in transformers' format, as
            ``hf:OWNER/REPO[@REVISION]`` or a folder.
        classes: the detector's classes that can be subjects.
        interval: seconds between keyframes.
        max_interval: the maximum seconds between keyframes, in a recording that would have more
            than 200.
        input_size: side of SAM 2's input, a multiple of 32; by default 448 on a device that is
            fast at bfloat16, and otherwise 384.

    Shapes:
        frames (H, W, 3) uint8 RGB -> Subjects
    Source: none
    """

    fetches_weights = True
    follows_prompt = True
    follows_selection = True

    detector: str = DETR
    segmenter: str = SAM2_TINY
    classes: Sequence[str] = ("person", *ANIMALS)
    interval: float = 0.16
    max_interval: float = 0.4
    input_size: int | None = None

    def __post_init__(self) -> None:
        if not self.classes or min(self.interval, self.max_interval) <= 0:
            raise ValueError("classes must not be empty, and the intervals must be above 0.")
        check_input_size(self.input_size)
        self.static: Any = Motion()
        self.moving: Any = Features()
        self.candidates = self.moving, self.static

    def find(self, recording: Recording) -> Subjects:
        """Return the selected subjects, with a track for each shot and each time in view.

        Raises:
            ConfigError: the recording needs a network whose weights are unavailable.
            ValueError: no subject has the chosen number or class.
        """
        return route(recording, self.static, self.moving, self)

    def start_survey(self) -> Survey:
        """Return a `Survey`, which classifies one recording's subjects; this loads the detector."""
        return Survey(self._detector, self.moving.suggest, self._measure_stability)

    def follow(self, recording: Recording, survey: Survey, must_find: bool) -> Subjects:
        """Return the subjects that the networks find in all keyframes.

        Raises:
            ValueError: no subject has the chosen number or class; unless there is none at all,
                and `must_find` is false.
        """
        keyframes = read_keyframes(recording, self.interval, self.max_interval)
        with progress_bar(len(keyframes), "drawing the subject", "keyframes") as progress:
            search = ShotSearch(recording, survey, self.network, progress.update)
            search.search_all(keyframes)
        if search.candidates or must_find:
            search.check_selection()
        return replace(_to_subjects(search, keyframes, recording), finder=TRACKED_FINDER)

    @cached_property
    def network(self) -> Any:
        """SAM 2, as a ``VideoSegmenter``."""
        from zoo.tracking.finders.networks.video_segmenter import VideoSegmenter

        return VideoSegmenter(self.segmenter, self.input_size)

    @cached_property
    def _detector(self) -> Any:
        from zoo.tracking.finders.networks.object_detector import ObjectDetector

        return ObjectDetector(self.detector, self.classes)

    def _measure_stability(self, keyframe: Keyframe, box: Box) -> float:
        return measure_stability(self.network, keyframe, box)


def _to_subjects(
    search: ShotSearch, keyframes: Sequence[Keyframe], recording: Recording
) -> Subjects:
    from zoo.tracking.finders.subjects.propagation import propagate_masks  # this imports torch

    tracks: list[SubjectTrack] = []
    doubt = ""
    for subject, by_frame in sorted(search.masks.items()):
        key_masks = [by_frame.get(keyframe.number) for keyframe in keyframes]
        masks = propagate_masks(recording, keyframes, key_masks, is_fine=True)
        for track in link_masks(masks, recording, subject, search.restarts[subject]):
            tracks.append(replace(track, candidate=search.get_candidate(subject, track.start)))
        if not analyze(recording).camera.takes_photographs and jumps_often(key_masks):
            doubt = "its outline often jumps in size"
    if not tracks and recording.selection.labels:
        labels = " and no ".join(recording.selection.labels)
        raise ValueError(f"no {labels} is seen in enough consecutive frames. {BOX_HINT}")
    if not tracks:
        message = "no subject stands out, so the whole image is used. {subject_hint}"
        return Subjects(notes=[Finding("no_subject", message, subject_hint=POINTING_HINT)])
    notes = [
        *describe_choice(search, {track.candidate for track in tracks}, recording),
        *describe_brief(search.masks, tracks),
        *describe_tracks(tracks, recording),
    ]
    # the detector's box is around one subject, but that of the cues may be around a group
    if any(track.label == UNKNOWN and track.candidate in search.candidates for track in tracks):
        notes += describe_pieces(tracks)
    return Subjects(
        tracks=[with_whole_crops(track, recording) for track in tracks],
        notes=notes,
        doubt=doubt,
        candidates=search.candidates,
        supervision="DETR and SAM 2",
    )


def with_whole_crops(track: SubjectTrack, recording: Recording) -> SubjectTrack:
    """Return a track whose crops also hold a subject that suddenly stretches, as in a leap."""
    if analyze(recording).camera.takes_photographs or recording.search.crop_scale < MIN_FIT:
        return track
    crops = follow_boxes(track.boxes, recording.fps, recording.search.crop_scale)
    return replace(track, crops=enclose_boxes(crops, track.boxes, recording.fps))


def describe_choice(
    search: ShotSearch, taken: set[Candidate | None], recording: Recording
) -> list[Finding]:
    """Return findings on the shots in which the finder has chosen for the user."""
    shots: list[list[Candidate]] = []
    for candidate in search.candidates:
        if candidate.number == 1:
            shots.append([])
        shots[-1].append(candidate)
    findings = []
    if recording.prompt is not None and shots:
        message = (
            "no --subject lies in the shots of {places}, so their most prominent is taken, of the "
            "same class if there is one."
        )
        places = format_frames([shot[0].frame for shot in shots])
        findings.append(Finding("unprompted_shot", message, places=places))
    crowded = [shot for shot in shots if len(shot) > 1]
    is_numbered = not (recording.selection.labels or analyze(recording).camera.takes_photographs)
    if crowded and len(shots) > 1 and is_numbered:
        message = "subjects are numbered in each shot, so a number may pass to another at a cut."
        findings.append(Finding("numbered_by_shot", message))
    for shot in crowded[:MAX_LISTED_SHOTS]:
        names = ", ".join(_describe_candidate(each, each in taken) for each in shot)
        hint = "" if recording.selection else " Choose with --subject NUMBER, or --subject all."
        message = "it has {count} subjects: {names}.{subject_hint}"
        values: dict[str, Any] = {"count": len(shot), "names": names, "subject_hint": hint}
        findings.append(Finding("several_subjects", message, "note", **values))
    if others := [shot[0].frame for shot in crowded[MAX_LISTED_SHOTS:]]:
        message = "there are also several subjects in {places}."
        findings.append(Finding("several_subjects", message, "note", places=format_frames(others)))
    if search.rival_frames:
        reason = f"there are several of its class in {format_frames(search.rival_frames)}"
        findings.append(describe_unclear_choice(recording.selection, reason))
    return findings


def _describe_candidate(candidate: Candidate, is_taken: bool) -> str:
    x, y = box_centers(candidate.box)
    # The detector knows few classes, and calls a camel a horse.
    guess = "" if candidate.label == UNKNOWN else f" looking like '{candidate.label}'"
    text = f"#{candidate.number} at {x:.0f},{y:.0f}@{candidate.frame}{guess}"
    return f"{text} (taken)" if is_taken else text
