"""Notice during a prediction that a recording does not suit the model, and tell the user."""

from collections.abc import Iterable, Iterator
from types import SimpleNamespace
from typing import Any

import numpy as np

from components.data.media.recording import Recording
from registry.contract import Landmarks, Outputs, need
from registry.data.loader import evenly_spaced
from registry.data.out_of_distribution import (
    NUM_CHECKED_IMAGES,
    describe_out_of_distribution,
    warn_out_of_distribution,
)
from registry.findings import Finding
from registry.runtime import shell
from registry.runtime.progress import write_line
from registry.subjects import OTHER_FACES
from registry.type_aliases import Array
from zoo.formatting import format_apart
from zoo.models.inference_methods import autocast_to_weights
from zoo.models.suitability import warn_if_stretched
from zoo.tracking.finders.motion.crop_notes import format_frames
from zoo.tracking.finders.students.stretches import find_unsure
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.loop import Chain
from zoo.tracking.inference.chain.outside import NOT_FOUND_SCORE
from zoo.tracking.inference.chain.pose import ForwardPass
from zoo.tracking.inference.chain.stages import Step
from zoo.tracking.inference.people import noun_of
from zoo.tracking.results.tracks import Tracks

CUT_HINT = "It sees only the middle of each frame. Add --crop if the subject is elsewhere."
MAX_SURPLUS_SHARE = 0.05  # of the frames, which may show more animals than expected without a note
MIN_RELATIVE_SCORE = 0.5  # of the usual one in training
DEFAULT_FPS = 25
UNFAMILIAR = (
    "{name}: the points are doubtful in {places}, with a mean score of {mean:.2f} against "
    "{usual:.2f} {basis}. The subject may look different there, or be seen from another side. "
    "Train a model on these frames too."
)


class Diagnostics:
    """Watches the steps of a chain on one recording.

    Attributes:
        name: of the recording and the chain's region, for messages.
        ood_remarks: for each frame that was checked, why it is out of distribution, or "".
        problems: after `report`, a few words on each reason to distrust the points, for the table
            of all recordings. Every finding that doubts them must add its own.
    """

    _has_several_faces = False
    problems: tuple[str, ...] = ()

    def __init__(self, chain: Chain, recording: Recording) -> None:
        self._chain, self._path = chain, recording.path
        self.name = str(self._path) + (f" (region {chain.region.name})" if chain.region else "")
        self._min_mean_score: float = chain.pose.model.min_mean_score or 0.0
        self._recording = recording
        length = recording.expected_length or 10 * NUM_CHECKED_IMAGES
        # A prepared set is often the training data itself.
        self._to_check = set(
            evenly_spaced(length, NUM_CHECKED_IMAGES * (not recording.is_prepared))
        )
        self._num_frames = self._num_surplus = 0
        self.ood_remarks: list[str] = []

    def watch(self, steps: Iterable[Step], first_frame: int) -> Iterator[Estimates]:
        """Yield the estimates of each frame of some steps, which begin at this index of a clip."""
        for step in steps:
            for shot in step.shots or [step]:
                self._add(shot, first_frame)
                first_frame += len(shot.estimates)
            yield from step.estimates

    def _add(self, step: Step, first_frame: int) -> None:
        detection = self._chain.detection
        self._num_frames += len(step.detections)
        if detection.is_top_down and (limit := detection.num_individuals) is not None:
            high = self._chain.pose.model.predict_thresholds.high_instance_score
            self._num_surplus += sum(
                bool((found.scores[limit:] >= high).any()) for found in step.detections
            )
        rows = [i for i in range(len(step.detections)) if first_frame + i in self._to_check]
        if rows and step.first_pass is not None:
            # If the rows of a batch are not the frames, one crop stands for the step.
            are_frames = not detection.is_top_down and self._chain.flow_interval == 1
            self.ood_remarks += self._check(step.first_pass, rows if are_frames else [0])
        if step.first_pass is not None and not self._has_several_faces:
            self._has_several_faces = self._shows_several_faces(step.first_pass, rows)

    def report(self, scores: Array, hint: str) -> bool:
        """Write what was noticed to stderr, and return whether the recording needs labels.

        Args:
            scores: (M,), from `chain.outside.score_shown_keypoints`.
            hint: advice for a recording that is out of distribution; "" if there is none.
        """
        if self._num_surplus > MAX_SURPLUS_SHARE * self._num_frames:
            where = "in the file of regions" if self._chain.region else "with --individuals"
            message = (
                "{name}: there seem to be more {subjects} than {limit} in {count} of {total} "
                "frames. To keep the others, give their number {where}."
            )
            self._note(
                "surplus_individuals",
                message,
                subjects=noun_of(self._chain.pose.model).many,
                limit=self._chain.detection.num_individuals,
                count=self._num_surplus,
                total=self._num_frames,
                where=where,
            )
            self.problems += ("more individuals than were expected",)
        if self._has_several_faces:
            message = (
                "{name}: there seem to be several faces, and this model returns one per image. "
                "For the others, crop the images to one face each."
            )
            self._note("several_faces", message)
        scores, expected = scores[np.isfinite(scores)], self._min_mean_score
        needs_labels = bool(len(scores) and expected and scores.mean() < expected)
        if needs_labels:
            mean, least = format_apart(scores.mean(), expected)
            message = (
                "{name} needs labels: its mean score is {mean}, and this model expects at least "
                "{least}. Add it to the model's dataset with `keypoint-zoo prepare video {path} "
                "--out DATA`, label the frames that `keypoint-zoo annotate DATA --model MODEL` "
                "proposes, then run `keypoint-zoo fit DATA --init MODEL`. MODEL is this model, and "
                "DATA is the folder of its dataset, or a new folder."
            )
            path = shell.quote(str(self._path))
            self._note("needs_labels", message, mean=mean, least=least, path=path)
        if not expected and (num_missed := (scores <= NOT_FOUND_SCORE).sum()):
            message = (
                "{name}: the model has not found its subject in {count} of {total} images, which "
                "have no points."
            )
            self._note("subject_not_found", message, count=num_missed, total=len(scores))
            self.problems += ("the model has not found its subject in some frames",)
        self._check_shape(hint)
        # Calibrated scores predict the error; brightness and contrast do not.
        if hint or not expected:
            hint = hint or self._describe_cut()
            warn_out_of_distribution(self.ood_remarks, self.name, hint)
            if describe_out_of_distribution(self.ood_remarks, self.name, hint):
                self.problems += ("the frames look unlike those of the training",)
        return needs_labels

    def _note(self, code: str, message: str, **values: Any) -> None:
        write_line(Finding(code, message, "info", name=self.name, **values))

    def doubt(self, finding: Finding, problem: str) -> None:
        """Write a finding that makes the points doubtful, and add a few words to `problems`."""
        write_line(finding)
        self.problems += (problem,)

    def _shows_several_faces(self, batch: ForwardPass, rows: list[int]) -> bool:
        """Return whether a model of faces has left one out; only these rows are searched again."""
        model: Any = self._chain.pose.model
        extra = batch.landmarks.extra
        if OTHER_FACES not in extra:
            return False
        if extra[OTHER_FACES].any():
            return True
        is_found = (need(batch.landmarks, "score")[:, 0] > NOT_FOUND_SCORE).tolist()
        search = model.make_face_search()
        return any(
            search.has_face_outside(image[None], extra["window"][row])
            for row, image in enumerate(batch.images)
            if row in rows and is_found[row]
        )

    def compare_with_training(self, tracks: Tracks, is_video: bool) -> None:
        """Warn of stretches, or of a set of photographs, with far lower scores than in training."""
        usual, detector = self._min_mean_score, self._chain.pose.model.ood_detector
        if not usual and self._recording.is_prepared and detector and "score" in detector.quantiles:
            _, _, usual, _, _ = detector.quantiles["score"]  # whole frames are checked singly
        frames = np.arange(len(tracks.xy))[tracks.predicted]
        if not usual or tracks.scores is None or not len(frames):
            return
        scores = np.ma.masked_invalid(tracks.scores[frames]).mean(axis=(1, 2)).filled(np.nan)
        threshold = MIN_RELATIVE_SCORE * usual
        fps = (tracks.fps or DEFAULT_FPS) if is_video else 0
        rows = [row for run in find_unsure(scores, fps, threshold) for row in run]
        is_all_low = bool(rows) and np.nanmean(scores) < threshold
        needs_labels = is_all_low and self._min_mean_score  # `report` says so
        if rows and (is_video or is_all_low) and not needs_labels:
            finding = Finding(
                "unfamiliar_subject",
                UNFAMILIAR,
                name=self.name,
                places=format_frames(frames[rows]),
                mean=float(scores[rows].mean()),
                usual=usual,
                basis="that it expects at least" if self._min_mean_score else "in training",
            )
            self.doubt(finding, "the points are doubtful, with far lower scores than in training")

    def _check_shape(self, hint: str) -> None:
        """Warn if the model has seen whole frames of a shape that distorts them."""
        chain = self._chain
        if chain.detection.is_top_down or chain.region or self._recording.is_prepared:
            return
        sizes = self._recording.frame_sizes(self._num_frames)
        if sizes is not None and warn_if_stretched(chain.pose.model, sizes, self.name, hint):
            self.problems += ("the frames are squeezed for the model",)

    def _describe_cut(self) -> str:
        """Return advice if the model has seen only the middle of whole frames, and else ""."""
        chain = self._chain
        if chain.detection.is_top_down or chain.region or self._recording.is_prepared:
            return ""
        return CUT_HINT if getattr(chain.pose.model.preprocess, "fit", "") == "crop" else ""

    def _check(self, batch: ForwardPass, rows: list[int]) -> list[str]:
        """Return the remarks on these rows of a batch; none if the model has no statistics."""
        pose = self._chain.pose
        if pose.model.ood_detector is None:
            return []
        # The model can be slow, so it runs again only if the check needs its reconstruction.
        needs_render = "reconstruction_error" in pose.model.ood_detector.quantiles
        is_known = not needs_render or pose.num_peaks > 1 or self._min_mean_score > 0
        model = _replay(batch.landmarks, rows) if is_known else pose.model
        with autocast_to_weights(pose.model):
            return pose.model.ood_detector.remarks(model, batch.images[rows])


def _replay(landmarks: Landmarks, rows: list[int]) -> SimpleNamespace:
    """Return a stand-in for a pipeline, which predicts these rows of a batch without computing."""
    score = None if landmarks.score is None else landmarks.score[rows]
    outputs = Outputs(landmarks=Landmarks(xy=landmarks.xy[rows], score=score))
    return SimpleNamespace(infers=(), predict=lambda _: outputs)
