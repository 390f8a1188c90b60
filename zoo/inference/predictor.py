"""Set up the chain for a model and a recording, and run it from the frames to ``Tracks``."""

from __future__ import annotations

import hashlib
import math
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.labels import Labels
from registry.build import build
from registry.errors import ConfigError
from registry.instances import Identities, PossibleIdSwitch
from registry.io.provenance import digest_files
from registry.protocols import Tracker, with_defaults
from registry.runtime.progress import write_line
from registry.thresholds import DEFAULT_THRESHOLDS
from zoo.inference.anchors import assign_anchors, read_identities, select_recording
from zoo.inference.chain.appearance import VALUES_PER_KEYPOINT
from zoo.inference.chain.backend import MIN_PASSES, accelerate
from zoo.inference.chain.detection import TopDown, WholeFrames
from zoo.inference.chain.estimates import Estimates
from zoo.inference.chain.loop import Chain
from zoo.inference.chain.pose import PoseEstimator, video_options
from zoo.inference.chain.resume_file import ResumeFile
from zoo.inference.chain.temporal_decoding import NUM_PEAKS, decode
from zoo.inference.chain.tracking import Tracking, is_continuous
from zoo.inference.chain.zoom import NUM_ZOOM_FRAMES, choose_zoom
from zoo.inference.diagnostics import Diagnostics
from zoo.models.model import Model
from zoo.recordings.frame import Array, Frame
from zoo.recordings.recording import Recording
from zoo.results.tracks import Tracks

DEFAULT_TRACKER = "trackers/appearance"


@dataclass(frozen=True, slots=True)
class Prediction:
    """The tracks of one recording, and what was noticed while finding them."""

    tracks: Tracks
    smoothing_distance: float | None  # mean, in pixels; None if the tracks were not smoothed
    ood_remarks: list[str]  # per frame that was checked: why it is out of distribution, or ""
    needs_labels: bool  # the mean score is below the model's `min_mean_score`
    is_proofread: bool = False  # the tracks follow the identities of an earlier, proofread result


class Predictor:
    """A model with the user's options: detect -> crop -> pose -> track -> decode -> ``Tracks``.

    The model chooses the stages, by the attributes of :class:`registry.protocols.TopDownModel`.

    Args:
        model: a loaded model; it runs on the device that it is on.
        name: that of the model, for messages.
        batch_size, fps, min_score, smooth, num_individuals, identities: as for :func:`zoo.predict`.
        amp: whether to autocast to bfloat16.

    Attributes:
        top_down: the stage that detects and crops; None if the model has no detector.

    Raises:
        ConfigError: the model does not find landmarks in images, or ``num_individuals`` is not
            positive or is given for a model without a detector, or its tracker takes no
            ``identities``.
        ValueError: ``fps`` is not a positive number, or ``identities`` is no such file.
    """

    def __init__(
        self,
        model: Model,
        name: str = "the model",
        *,
        batch_size: int = 16,
        fps: float | None = None,
        min_score: float = 0.0,
        smooth: int = 0,
        num_individuals: int | None = None,
        amp: bool = False,
        identities: str | Path | None = None,
    ) -> None:
        if fps is not None and not 0 < fps < math.inf:
            raise ValueError(f"--fps must be a positive number of frames per second, not {fps}.")
        preprocess = model.preprocess
        if preprocess is None or not model.keypoints["count"] or not hasattr(model, "predict"):
            raise ConfigError(
                f"{name} does not find landmarks in images. Give a model of images with an "
                "image_size."
            )
        self.model, self.preprocess = model, preprocess
        self.batch_size, self.amp = max(batch_size, 1), amp
        self.fps, self.min_score, self.smooth = fps, min_score, smooth
        self._input_digests: dict[Path, str] = {}  # all clips of a prepared set share one file
        self.top_down: TopDown | None = None
        self._labels_file = identities or ""
        self._labels: Labels | None = None
        if identities is not None:
            self._labels = labels = self._read_identities(identities, name, num_individuals)
            if num_individuals is None:
                num_individuals = len(labels.individuals)
        if model.instance_detector is not None:
            if num_individuals is not None and num_individuals < 1:
                raise ConfigError(f"--individuals must be 1 or more, not {num_individuals}.")
            self.top_down = TopDown.of_model(model, num_individuals)
        elif num_individuals is not None:
            raise ConfigError(
                f"{name} has no detector, so it cannot count animals. Leave out --individuals."
            )

    def _read_identities(self, path: str | Path, name: str, count: int | None) -> Labels:
        if self.model.instance_detector is None or not self._tracker.uses_anchors:
            raise ConfigError(
                f"{name} needs a detector and a tracker such as {DEFAULT_TRACKER} to use "
                "--identities. Leave that out, or fit the model again."
            )
        labels = read_identities(path, list(self.model.keypoints["names"]))
        num_named = len(labels.individuals)
        if (count is None and num_named < 2) or (count or math.inf) < num_named:
            raise ConfigError(
                f"'{path}' names the individuals {', '.join(labels.individuals)}. Give the "
                "number of all animals with --individuals."
            )
        return labels

    @cached_property
    def _tracker(self) -> Any:
        if self.model.tracker is not None:
            return with_defaults(self.model.tracker, Tracker)
        return build({"type": DEFAULT_TRACKER}, "tracker", "trackers")

    @property
    def crop_scale(self) -> float | None:
        """Side of the training crops in lengths of their subject; None if it saw whole frames."""
        detector = self.model.ood_detector
        return None if detector is None else detector.room

    def make_chain(
        self,
        num_frames: int | None = 0,
        *,
        is_video: bool = False,
        look_ahead: bool = False,
        detect: bool = True,
        sample: Callable[[int], list[Frame]] | None = None,
    ) -> Chain:
        """Return the stages that find the poses in frames.

        Args:
            num_frames: the length of the whole recording, so that a resumed run computes the same
                points. A long or unknown one (None) runs on a faster copy of the model.
            is_video: whether the frames are consecutive.
            look_ahead: whether later frames are available, for keyframes and decoding over time.
            detect: whether to use the model's detector, if it has one; not for crops.
            sample: given a number, returns up to so many frames, on which the size of the animals
                is measured. Without it, they are taken to be as large as in training.
        """
        passes_per_frame = self.model.tta_rotations
        is_long = num_frames is None or num_frames * passes_per_frame >= MIN_PASSES
        model = self._accelerated_model if is_long and not self.amp else self.model
        decodes = look_ahead and model.decode_over_time
        options = video_options(model) if is_video else {}
        pose = PoseEstimator(model, self.batch_size, NUM_PEAKS if decodes else 1, self.amp, options)
        if self.top_down is None or not detect:
            return Chain(WholeFrames(self.preprocess, self.batch_size), pose)
        detection = TopDown.of_model(model, self.top_down.given_count)
        zoom = choose_zoom(detection, pose, sample(NUM_ZOOM_FRAMES) if sample else [])
        use_keyframes = is_video and decodes and detection.num_individuals == 1
        can_follow = detection.detector.resolves_contacts and pose.takes_guides
        follows = can_follow and is_video and look_ahead and detection.num_individuals != 1
        return Chain(detection, pose, use_keyframes, zoom, follows=follows)

    def make_tracking(self, chain: Chain, is_video: bool) -> Tracking:
        """Return the stage that follows a chain; only a video of several animals has a tracker."""
        count = chain.detection.num_individuals
        return Tracking(self._tracker if is_video and count != 1 else None, count)

    def run(
        self,
        recording: Recording,
        name: str,
        resume_files: Mapping[int, Path] | None = None,
        proofread: Labels | None = None,
    ) -> Prediction:
        """Find the landmarks in all frames of a recording.

        Args:
            recording: from :func:`zoo.recordings.inputs.open_recordings`.
            name: begins the names of its frames.
            resume_files: by clip, a file to which points are appended as they are found, and from
                which an interrupted call resumes. The caller deletes them.
            proofread: identities from an earlier result, which count unless labels give any.

        Raises:
            ConfigError: ``min_score`` is set, but the model has no scores.
        """
        is_video = self.fps is not None or recording.is_from_video()
        chain = self.make_chain(
            recording.expected_length(),
            is_video=is_video,
            look_ahead=True,
            detect=not recording.is_prepared,
            sample=recording.sample,
        )
        if (zoom := chain.zoom) != 1 and not (self.top_down and self.top_down.detector.any_size):
            write_line(
                f"{recording.path}: the animals seem {zoom:g} times as large as in training."
            )
        tracking = self.make_tracking(chain, is_video or recording.is_numbered())
        has_several_images = recording.is_images and (recording.expected_length() or 0) > 1
        chain = replace(
            chain,
            zoom_each=chain.detection.is_top_down and not is_video and has_several_images,
            describes=tracking.tracker is not None and self._tracker.uses_appearance,
        )
        diagnostics, is_anchored = Diagnostics(chain, recording), False
        thresholds = self.model.predict_thresholds
        points, scores, switches = [], [], list[PossibleIdSwitch]()
        for clip in recording.clips:
            iter_estimates = partial(self._iter_estimates, chain, recording, clip, diagnostics)
            if resume_files:
                file = self._resume_file(resume_files[clip], chain, recording, clip)
                estimates = file.collect(iter_estimates)
            else:
                estimates = Estimates.concatenate(iter_estimates(0))
            if not len(estimates.scores):
                write_line(
                    f"{recording.path}: no animal was found. If it shows one, it needs labels."
                )
            if not is_video and not (tracking.tracker and self._is_sequence(recording, estimates)):
                tracking = replace(tracking, tracker=None)
                if len(estimates.counts) > 1 and estimates.counts.max() > 1:
                    write_line(
                        f"{recording.path}: the animals are not tracked, since the images seem "
                        "unrelated. If they are the frames of one recording, add --fps."
                    )
            identities, is_anchored = self._track(tracking, recording, estimates, proofread)
            individuals = identities.individuals
            points.append(
                decode(estimates, individuals, tracking.num_individuals, is_video, thresholds)
            )
            scores.append(estimates.keypoint_scores.mean(axis=1)[individuals >= 0])
            switches += identities.possible_switches
        tracks = self._make_tracks(recording, name, recording.merge_clips(points))
        is_tracked = is_video or not chain.detection.is_top_down or tracking.tracker is not None
        tracks, distance = replace(tracks, tracked=is_tracked, doubtful=tuple(switches)), None
        if self.smooth > 1 and recording.is_images and self.fps is None:
            write_line(f"{recording.path}: images are smoothed only as a recording, with --fps.")
        elif self.smooth > 1:
            tracks, distance = tracks.smoothed(self.smooth)
        can_crop = self.crop_scale and self.top_down is None and not recording.is_single_image
        hint = "Add --crop: it was trained on crops around the moving subject." if can_crop else ""
        needs_labels = diagnostics.report(np.concatenate(scores), hint)
        return Prediction(tracks, distance, diagnostics.ood_remarks, needs_labels, is_anchored)

    def _track(
        self,
        tracking: Tracking,
        recording: Recording,
        estimates: Estimates,
        proofread: Labels | None,
    ) -> tuple[Identities, bool]:
        """Return the identities, and whether they follow all of the proofread ones."""
        fps, labels = self.fps or recording.stated_fps(), self._labels
        given = proofread
        if labels is not None:
            given = select_recording(labels, self._labels_file, recording, len(estimates.counts))
        if given is None or tracking.tracker is None or not self._tracker.uses_anchors:
            if labels is not None:
                write_line(f"{recording.path}: --identities is ignored, since nothing is tracked.")
            return tracking.track(estimates, fps), False
        anchors = assign_anchors(given, estimates)
        anchors[anchors >= (tracking.num_individuals or math.inf)] = -1
        identities = tracking.track(estimates, fps, anchors)
        num_kept = int(((anchors >= 0) & (anchors == identities.individuals)).sum())
        if labels is not None:
            write_line(
                f"{recording.path}: {self._labels_file} has {len(given)} poses in it, and the "
                f"tracks follow {num_kept}. The individuals are, in order: "
                f"{', '.join(labels.individuals)}."
            )
        return identities, labels is None and 0 < num_kept == len(given)

    def check_min_score(self, scores: Array) -> None:
        """Raise ConfigError if ``min_score`` is set, but the scores of some keypoints are NaN."""
        if self.min_score and scores.size and np.isnan(scores).all():
            raise ConfigError("this model has no confidence scores. Leave out --min-score.")

    def _iter_estimates(
        self, chain: Chain, recording: Recording, clip: int, diagnostics: Diagnostics, start: int
    ) -> Iterator[Estimates]:
        """Yield the estimates of a clip from frame ``start`` on, a few frames at a time."""
        first = start
        if chain.detection.is_top_down and recording.size is not None:
            # A resumed run begins where a task does, so that it has the same keyframes.
            first -= start % chain.detection.frames_per_task(recording.size)
        for step in chain.stream(recording.iter_frames(clip, first)):
            if new := step.estimates[max(start - first, 0) :]:
                estimates = Estimates.concatenate(new)
                self.check_min_score(estimates.keypoint_scores)
                yield estimates
            diagnostics.add(step, first)
            first += len(step.estimates)

    def _make_tracks(self, recording: Recording, name: str, points: Array) -> Tracks:
        """Return the tracks of points (T, N, K, 3), whose low scores it blanks in place."""
        points[points[..., 2] < self.min_score, :2] = np.nan
        num_frames = len(points)
        fps, times = recording.timing(num_frames, self.fps)
        # A recording without animals has the same columns as any other.
        has_scores = "landmarks.score" in self.model.infers or np.isfinite(points[..., 2]).any()
        return Tracks(
            names=self.model.keypoints["names"],
            edges=[(int(a), int(b)) for a, b in self.model.keypoints["edges"]],
            frames=recording.frame_names(name, num_frames),
            xy=points[..., :2],
            scores=points[..., 2] if has_scores else None,
            source=recording.media(),
            sizes=recording.frame_sizes(num_frames),
            fps=fps,
            times=times,
            calibrated=bool(self.model.calibrated),
        )

    @cached_property
    def _accelerated_model(self) -> Model:
        return accelerate(self.model)

    @cached_property
    def _weights_digest(self) -> str:
        digest = hashlib.sha256()
        for name, value in sorted(self.model.state_dict().items()):
            digest.update(name.encode() + value.detach().cpu().contiguous().numpy().tobytes())
        return digest.hexdigest()

    def _resume_file(self, path: Path, chain: Chain, recording: Recording, clip: int) -> ResumeFile:
        # Stored files hold the digest of one of these keys, so they must not change.
        rest = f" {chain.pose.num_peaks} peaks" if chain.pose.num_peaks > 1 else ""
        if recording.is_prepared:
            rest += f" {clip}"
        elif top_down := self.top_down:
            rest += f" {chain.zoom} {top_down.num_individuals} {top_down.given_count is not None}"
        if (
            not recording.is_prepared
            and recording.reader
            and recording.reader.is_mirrored_or_oblique
        ):
            rest += " as displayed"  # the keys without this are of frames in another orientation
        if self.model.predict_thresholds != DEFAULT_THRESHOLDS:
            rest += f" {self.model.predict_thresholds}"
        file = recording.data_file.absolute()
        if file not in self._input_digests:
            self._input_digests[file] = digest_files([file])
        key, status = f"{self._weights_digest} {self._input_digests[file]}{rest}", file.stat()
        former_key = f"{self._weights_digest} {file} {status.st_size} {status.st_mtime_ns}{rest}"
        shape, is_top_down = chain.pose.shape, chain.detection.is_top_down
        appearance_length = chain.describes * VALUES_PER_KEYPOINT * shape[0]
        return ResumeFile(path, key, shape, is_top_down, former_key, appearance_length)

    def _is_sequence(self, recording: Recording, estimates: Estimates) -> bool:
        """Return whether images have one size, and their animals move little between two."""
        sizes = recording.frame_sizes(len(estimates.counts))
        if sizes is None or np.ptp(sizes, axis=0).any():
            return False
        return is_continuous(estimates, self.model.predict_thresholds.max_sequence_step)
