"""The inference loop: frames of a source go through a model in batches and become tracks."""

from __future__ import annotations

import contextlib
import copy
import hashlib
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property, partial
from itertools import islice
from pathlib import Path
from types import SimpleNamespace
from typing import Any, NamedTuple

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from components.data.media.grayscale import expand_gray
from components.data.media.resize import to_pixels
from components.pipelines.detector import Detector
from registry.contract import Landmarks, Outputs
from registry.data.loader import evenly_spaced
from registry.data.out_of_distribution import NUM_CHECKED_IMAGES, warn_out_of_distribution
from registry.errors import ConfigError
from registry.instances import PossibleIdSwitch
from registry.runtime import shell
from registry.runtime.progress import write_line
from zoo.inference.backend import MIN_PASSES, accelerate, thread_map
from zoo.inference.frame_sources import (
    Frame,
    FrameSource,
    ImageSource,
    PreparedSource,
    VideoSource,
    is_single_image,
)
from zoo.inference.resume_file import collect_resumably
from zoo.inference.temporal_decoding import NUM_PEAKS, PeakChooser, find_peaks
from zoo.inference.tracks import Tracks
from zoo.models.model import Model

Array = NDArray[Any]
OnPeaks = Callable[[Array], None]

SURE_MASS = 0.8  # see `Ensemble.sure_mass`; above it, more work refines a peak but picks no other
TIMESTAMP_RESOLUTION_S = 1e-3  # of the coarsest common container, Matroska


@dataclass(frozen=True, slots=True)
class Prediction:
    """The tracks of one recording, and what was noticed while finding them."""

    tracks: Tracks
    num_absent: int  # frames without any point
    smoothing_distance: float | None  # mean, in pixels; None if the tracks were not smoothed
    ood_remarks: list[str]  # per frame that was checked: why it is out of distribution, or ""
    needs_labels: bool = False  # the mean score is below the model's `min_mean_score`


class Points(NamedTuple):
    """x, y and score (T, N, K, 3) of a recording; each crop's mean score; as in ``Tracks``."""

    values: Array
    crop_scores: Array
    tracked: bool = True
    doubtful: Sequence[PossibleIdSwitch] = ()


class Predictor:
    """Runs a model on sources of frames.

    Args:
        model: a loaded model; it runs on the device that it is on. If its pipeline sets
            ``decode_over_time``, the points of a video are chosen among the peaks of its heatmaps.
            If it sets ``min_mean_score``, a recording that scores less is said to need labels.
            Long recordings run on a faster copy of it (:meth:`select_backend`).
        name: of the model, for messages.
        batch_size, fps, min_score, smooth: see :func:`zoo.inference.predict.predict`.
        amp: autocast to bfloat16.

    Raises:
        ConfigError: the model does not find landmarks in images.
        ValueError: ``fps`` is not a positive number.
    """

    def __init__(
        self,
        model: Model,
        name: str,
        *,
        batch_size: int = 16,
        fps: float | None = None,
        min_score: float = 0.0,
        smooth: int = 0,
        amp: bool = False,
    ) -> None:
        if fps is not None and not 0 < fps < math.inf:
            raise ValueError(f"--fps must be a positive number of frames per second, not {fps}.")
        preprocess = model.preprocess
        if preprocess is None or not model.keypoints["count"] or not hasattr(model, "predict"):
            raise ConfigError(
                f"{name} does not find landmarks in images. Give a model of images with an "
                "image_size."
            )
        self.model = self._given_model = model
        self.preprocess = preprocess
        self.batch_size, self.amp = max(batch_size, 1), amp
        self.fps, self.min_score, self.smooth = fps, min_score, smooth
        self.num_peaks = NUM_PEAKS if getattr(model, "decode_over_time", False) else 1
        self.min_mean_score: float = getattr(model, "min_mean_score", 0.0)

    @property
    def has_detector(self) -> bool:
        """Whether the model can find its instances in whole frames."""
        return getattr(self.model, "instance_detector", None) is not None

    @property
    def is_single(self) -> bool:
        """Whether it finds at most one individual in a frame, and so needs no tracking."""
        return True

    @property
    def crop_scale(self) -> float | None:
        """Side of the training crops in lengths of their subject; None if it saw whole frames."""
        detector = self.model.ood_detector
        return None if detector is None else detector.room

    def run(
        self,
        source: FrameSource,
        name: str,
        resume_files: Mapping[int, Path] | None = None,
        on_peaks: OnPeaks | None = None,
    ) -> Prediction:
        """Find the landmarks in all frames of a recording.

        Args:
            source: the recording.
            name: begins the names of its frames.
            resume_files: by clip, a file to which points are appended as they are found, and from
                which an interrupted call resumes. The caller deletes them.
            on_peaks: is given the peaks (B, K, P, 3) of each batch in turn, NaN without an animal.
                Only for one clip that does not resume, and if :attr:`is_single`.

        Raises:
            ConfigError: ``min_score`` is set, but the model has no scores.
        """
        self.select_backend(source.stated_length(), self._is_video(source))
        remarks: list[str] = []
        points, scores, tracked, doubtful = self._find_points(
            source, resume_files, remarks, on_peaks
        )
        points[points[..., 2] < self.min_score, :2] = np.nan
        tracks = replace(
            self._make_tracks(source, name, points), tracked=tracked, doubtful=doubtful
        )
        num_absent = int(np.isnan(tracks.xy[..., 0]).all(axis=(1, 2)).sum())
        distance = None
        if self.smooth > 1 and isinstance(source, ImageSource) and self.fps is None:
            write_line(f"{source.path}: images are smoothed only as a recording, with --fps.")
        elif self.smooth > 1:
            tracks, distance = tracks.smoothed(self.smooth)
        can_crop = self.crop_scale and not self.has_detector and not is_single_image(source.path)
        hint = "Add --crop: it was trained on crops around the moving subject." if can_crop else ""
        needs_labels = self._report_low_score(source, scores)
        if hint or not needs_labels:
            warn_out_of_distribution(remarks, str(source.path), hint)
        return Prediction(tracks, num_absent, distance, remarks, needs_labels)

    def select_backend(self, num_frames: int | None, is_video: bool = False) -> None:
        """Set ``self.model`` to the given model, or to its accelerated copy if that saves time.

        Args:
            num_frames: of the whole recording, so that a resumed run computes the same points;
                None if it is unknown, or to accelerate in any case.
            is_video: frames are many and alike, so only unclear ones get rotations and the prior.
        """
        passes_per_frame = getattr(self._given_model, "tta_rotations", 1)
        is_long = num_frames is None or num_frames * passes_per_frame >= MIN_PASSES
        self.model = self._accelerated_model if is_long and not self.amp else self._given_model
        if is_video and getattr(self.model, "sure_mass", 0) is None:
            self.model = copy.copy(self.model)
            vars(self.model)["sure_mass"] = SURE_MASS

    def _is_video(self, source: FrameSource) -> bool:
        return self.fps is not None or source.is_from_video()

    @cached_property
    def _accelerated_model(self) -> Model:
        return accelerate(self._given_model)

    def find_peaks(self, images: Sequence[NDArray[np.uint8]]) -> Array:
        """Return the peaks (B, K, P, 3) of images (H, W, 3) that each show one individual."""
        return self._predict_batch([(image, None) for image in images])[2]

    def check_min_score(self, peaks: Array) -> None:
        """Raise ConfigError if ``min_score`` is set, but peaks (..., 3) have no scores."""
        if self.min_score and np.isnan(peaks[..., 2]).all():
            raise ConfigError("this model has no confidence scores. Leave out --min-score.")

    def _find_points(
        self,
        source: FrameSource,
        resume_files: Mapping[int, Path] | None,
        remarks: list[str],
        on_peaks: OnPeaks | None,
    ) -> Points:
        clip_points, scores = [], []
        decode = self.num_peaks > 1 and self._is_video(source)
        for clip in source.clips:
            iter_peaks = partial(self._iter_peaks, source, clip, remarks, on_peaks)
            if resume_files and clip in resume_files:
                key = self._resume_key(source, clip)
                shape = self.model.keypoints["count"], self.num_peaks, 3
                peaks = collect_resumably(resume_files[clip], key, shape, iter_peaks)
            else:
                peaks = np.concatenate(list(iter_peaks(0)))
            scores.append(peaks[:, :, 0, 2].mean(axis=1))
            clip_points.append(PeakChooser().add(peaks, is_last=True) if decode else peaks[:, :, 0])
        return Points(source.merge_clips(clip_points), np.concatenate(scores))

    def _report_low_score(self, source: FrameSource, scores: Array) -> bool:
        """Say whether, by the mean scores of its frames, a recording needs labels."""
        scores = scores[np.isfinite(scores)]
        if not len(scores) or not self.min_mean_score or scores.mean() >= self.min_mean_score:
            return False
        write_line(
            f"{source.path} needs labels: its mean score is {scores.mean():.3f}, and this model "
            f"expects at least {self.min_mean_score:.3f}. Add it to the model's dataset with "
            f"`keypoint-zoo prepare video {shell.quote(str(source.path))} --out DATA`, label the "
            "frames that `keypoint-zoo annotate DATA --model MODEL` proposes, then run "
            "`keypoint-zoo fit DATA --init MODEL`."
        )
        return True

    def _iter_peaks(
        self,
        source: FrameSource,
        clip: int,
        remarks: list[str],
        on_peaks: OnPeaks | None,
        start: int,
    ) -> Iterator[Array]:
        """Yield peaks (B, K, P, 3) from frame ``start`` on; add the OOD check to ``remarks``."""
        to_check = frames_to_check(source)
        frames = source.iter_frames(clip, start)
        batches = iter(lambda: list(islice(frames, self.batch_size)), [])
        for images, landmarks, peaks in thread_map(self._predict_batch, batches):
            self.check_min_score(peaks)
            yield peaks
            if on_peaks is not None:
                on_peaks(peaks)
            rows = [row for row in range(len(images)) if start + row in to_check]
            remarks += self._check(images, landmarks, rows)
            start += len(images)

    def _check(self, images: Tensor, landmarks: Landmarks, rows: list[int]) -> list[str]:
        """Return the OOD remarks on these rows of a batch; none if the model has no statistics."""
        if self.model.ood_detector is None or not rows:
            return []
        # These models can be slow, and render nothing that the check would need.
        is_known = isinstance(self.model, Detector) or self.num_peaks > 1 or self.min_mean_score > 0
        model = _replay(landmarks, rows) if is_known else self.model
        return self.model.ood_detector.remarks(model, images[rows])

    def _predict_batch(self, frames: list[Frame]) -> tuple[Tensor, Landmarks, Array]:
        """Return the model's input and output, and the peaks (B, K, P, 3).

        A peak is x, y in pixels and a score, NaN without scores. The first is the model's point.
        """
        resized = [
            self.preprocess.fitted(image) if affine is None else (image, affine)
            for image, affine in frames
        ]
        parameter = next(self.model.parameters())
        pixels = torch.from_numpy(np.stack([expand_gray(image) for image, _ in resized]))
        images = (
            pixels.to(parameter.device).permute(0, 3, 1, 2).float().div_(255).to(parameter.dtype)
        )
        with contextlib.ExitStack() as stack:
            if self.amp:  # autocast is thread-local, so each worker enters it
                stack.enter_context(torch.autocast(images.device.type, torch.bfloat16))
            landmarks = self.model.predict(images).landmarks
        assert landmarks is not None
        xy = _to_numpy(landmarks.xy)
        peaks = np.full((*xy.shape[:2], self.num_peaks, 3), np.nan, np.float32)
        peaks[:, :, 0, :2] = xy
        if landmarks.score is not None:
            peaks[:, :, 0, 2] = score = _to_numpy(landmarks.score)
            if self.num_peaks > 1 and landmarks.prob is not None:
                peaks = find_peaks(xy, score, _to_numpy(landmarks.prob))
        for frame, (_, affine) in zip(peaks, resized):
            frame[..., :2] = to_pixels(frame[..., :2].reshape(-1, 2), affine).reshape(
                len(frame), -1, 2
            )
        return images, landmarks, peaks

    def _make_tracks(self, source: FrameSource, name: str, points: Array) -> Tracks:
        num_frames = len(points)
        times, fps = source.timestamps(), self.fps
        if times is not None:
            if fps is not None:
                write_line(f"{source.path}: --fps is ignored, since it has its own timestamps.")
            fps = _frame_rate(times, source.reader.native_fps if source.reader else None)
        elif fps is not None and (indices := source.frame_indices(num_frames)) is not None:
            times = indices / fps
        elif fps is not None:
            write_line(f"{source.path}: --fps is ignored, since the folder's frames are gone.")
            fps = None
        return Tracks(
            names=self.model.keypoints["names"],
            edges=[(int(a), int(b)) for a, b in self.model.keypoints["edges"]],
            frames=source.frame_names(name, num_frames),
            xy=points[..., :2],
            scores=None if np.isnan(points[..., 2]).all() else points[..., 2],
            source=source.media(),
            sizes=source.frame_sizes(num_frames),
            fps=fps,
            times=times,
        )

    @cached_property
    def _weights_digest(self) -> str:
        digest = hashlib.sha256()
        for name, value in sorted(self.model.state_dict().items()):
            digest.update(name.encode() + value.detach().cpu().contiguous().numpy().tobytes())
        return digest.hexdigest()

    def _resume_key(self, source: FrameSource, clip: int) -> str:
        """Return what a clip's points depend on. Stored files hold its digest: do not change it."""
        file = source.database if isinstance(source, PreparedSource) else source.path
        status = file.stat()
        key = f"{self._weights_digest} {file.absolute()} {status.st_size} {status.st_mtime_ns}"
        if self.num_peaks > 1:
            key += f" {self.num_peaks} peaks"
        return f"{key} {clip}" if isinstance(source, PreparedSource) else key


def _to_numpy(tensor: Tensor) -> Array:
    return tensor.detach().float().cpu().numpy()


def _replay(landmarks: Landmarks, rows: list[int]) -> SimpleNamespace:
    """Return a stand-in for a pipeline, which predicts these rows of a batch without computing."""
    score = None if landmarks.score is None else landmarks.score[rows]
    outputs = Outputs(landmarks=Landmarks(xy=landmarks.xy[rows], score=score))
    return SimpleNamespace(infers=(), predict=lambda _: outputs)


def frames_to_check(source: FrameSource) -> set[int]:
    """Return the frames to compare with the training images; none of a prepared set."""
    if isinstance(source, VideoSource):
        return set(
            evenly_spaced(
                source.reader.stated_length or 10 * NUM_CHECKED_IMAGES, NUM_CHECKED_IMAGES
            )
        )
    if isinstance(source, ImageSource):
        return set(evenly_spaced(len(source.images), NUM_CHECKED_IMAGES))
    return set()


def _frame_rate(times: Array, declared_fps: float | None) -> float | None:
    """Return the declared rate if the timestamps agree with it, else their mean rate."""
    duration = float(times[-1] - times[0])
    if declared_fps is not None:
        tolerance = min(TIMESTAMP_RESOLUTION_S, 0.5 / declared_fps)
        if abs(duration - (len(times) - 1) / declared_fps) <= tolerance:
            return declared_fps
    return float(f"{(len(times) - 1) / duration:.9g}") if duration > 0 else None
