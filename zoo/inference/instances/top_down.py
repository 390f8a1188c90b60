"""Prediction in whole frames: detect the instances, crop each, find its keypoints, and track."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np
from numpy.typing import NDArray
from torch import Tensor

from components.data.media.grayscale import expand_gray
from components.data.media.resize import fit_image
from registry.build import build
from registry.contract import Landmarks
from registry.data.loader import evenly_spaced
from registry.errors import ConfigError
from registry.instances import Instances as Posed
from registry.instances import PossibleIdSwitch
from registry.runtime.progress import write_line
from registry.tracking import track_recording
from zoo.inference.backend import thread_map
from zoo.inference.frame_sources import Frame, FrameSource, PreparedSource, VideoSource
from zoo.inference.instances.keyframes import detect_in_keyframes, find_missed_frames
from zoo.inference.predictor import OnPeaks, Points, Predictor, frames_to_check
from zoo.inference.resume_file import collect_resumably
from zoo.inference.temporal_decoding import PeakChooser
from zoo.models.model import Model

Array = NDArray[Any]
Image = NDArray[np.uint8]

MIN_SCORE = 0.25  # of an instance
MIN_SCORE_IF_EXPECTED = 0.15  # while fewer than the known number of animals have been found
SURE_SCORE = 0.6
MIN_POSE_DISTANCE = 0.1  # two crops with nearer poses show one animal; in sides of a crop
FRAMES_PER_TASK, MAX_TASK_PIXELS = 16, 2**23  # whole frames that one thread takes at a time
ZOOMS = (0.35, 0.5, 0.7, 1.4, 2.0, 2.8, 4.0)
NUM_ZOOM_FRAMES = 6
MIN_ZOOM_GAIN = 1.3  # of the score, for another size than that of the training to be believed

# A frame is stored as one row per instance, or one of NaN. These columns precede the peaks.
ENDS_FRAME, SCORE, SIDE, PEAKS = 0, 1, 2, 3


class Instances(NamedTuple):
    """Those of one frame, the most confident first: (N,), (N,) in pixels, and (N, K, P, 3)."""

    scores: Array
    sides: Array
    peaks: Array


class _Found(NamedTuple):
    instances: list[Instances]  # of each frame
    sample: tuple[Tensor, Landmarks] | None  # a batch of crops, with its landmarks
    num_surplus: int  # frames with more animals than expected


class TopDownPredictor(Predictor):
    """Runs a model with an ``instance_detector``; the crops of a prepared set are used as they are.

    If the animals of a recording score too low at the size that they had in training, other sizes
    are tried on a few of its frames. In a video of a single animal that is decoded over time, the
    detector sees only keyframes; see :mod:`zoo.inference.instances.keyframes`.

    Args:
        model, name, options: as for :class:`Predictor`.
        num_individuals: the most animals that a frame shows. If None, it is one if that was so in
            all training frames, and otherwise unlimited.

    Raises:
        ConfigError: the number is not positive.
    """

    def __init__(
        self, model: Model, name: str, *, num_individuals: int | None = None, **options: Any
    ) -> None:
        super().__init__(model, name, **options)
        if num_individuals is not None and num_individuals < 1:
            raise ConfigError(f"--individuals must be 1 or more, not {num_individuals}.")
        self.tracker = getattr(model, "tracker", None) or build({"type": "trackers/pose_motion"})
        self.is_count_given = num_individuals is not None
        self.num_individuals = num_individuals or (1 if model.instance_detector.single else None)

    @property
    def is_single(self) -> bool:
        """Whether it finds at most one individual in a frame, and so needs no tracking."""
        return self.num_individuals == 1

    def find(self, images: Sequence[Image], zoom: float = 1.0) -> list[Instances]:
        """Return the instances of each frame (H, W, 3); see ``CenterNet.detect`` for ``zoom``."""
        return self._find(images, zoom).instances

    def _detect(self, image: Image, zoom: float) -> Array:
        found: Array = self.model.instance_detector.detect(
            expand_gray(image), MIN_SCORE_IF_EXPECTED, zoom
        )
        return found

    def _find(self, images: Sequence[Image], zoom: float) -> _Found:
        return self._find_in_crops(images, [self._detect(image, zoom) for image in images])

    def _follow(self, images: Sequence[Image], zoom: float) -> _Found:
        """Like `_find`, for consecutive frames of a single animal; the detector sees only some."""
        if any(image.shape != images[0].shape for image in images):
            return self._find(images, zoom)
        detections, is_keyframe = detect_in_keyframes(
            lambda t: self._detect(images[t], zoom), len(images)
        )
        found = self._find_in_crops(images, detections)
        scores = [each.peaks[:, :, 0, 2].mean(axis=1).sum() for each in found.instances]
        if len(missed := find_missed_frames(np.array(scores), is_keyframe)):
            for t, instances in zip(missed, self.find([images[t] for t in missed], zoom)):
                found.instances[t] = instances
        return found

    def _find_in_crops(self, images: Sequence[Image], candidates: Sequence[Array]) -> _Found:
        detections, num_surplus = [], 0
        for found in candidates:
            count = int((found[:, 3] >= MIN_SCORE).sum())
            if (limit := self.num_individuals) is not None:
                num_surplus += int((found[limit:, 3] >= SURE_SCORE).any())
                # one more may stand in for a duplicate
                count = max(min(count, limit + (limit > 1)), limit * self.is_count_given)
            detections.append(found[:count])
        crops = (self._crop(image, row) for image, rows in zip(images, detections) for row in rows)
        peaks, sample = [np.empty((0, self.model.keypoints["count"], self.num_peaks, 3))], None
        while batch := list(islice(crops, self.batch_size)):
            pixels, landmarks, its_peaks = self._predict_batch(batch)
            peaks.append(its_peaks)
            sample = sample or (pixels, landmarks)
        ends = np.cumsum([len(rows) for rows in detections])
        instances = [
            self._select(Instances(rows[:, 3], rows[:, 2], its_peaks))
            for rows, its_peaks in zip(detections, np.split(np.concatenate(peaks), ends[:-1]))
        ]
        return _Found(instances, sample, num_surplus)

    def _select(self, candidates: Instances) -> Instances:
        """Lower the scores of crops with unclear keypoints, and keep the best of each animal."""
        if self.min_mean_score:
            clarity = candidates.peaks[:, :, 0, 2].mean(axis=1) / self.min_mean_score
            candidates = candidates._replace(
                scores=candidates.scores * np.sqrt(clarity.clip(max=1))
            )
        xy, kept = candidates.peaks[:, :, 0, :2], list[int]()
        for index in np.argsort(-candidates.scores, kind="stable"):
            is_new = not kept or not _is_near(xy[index], xy[kept], candidates.sides[index])
            if is_new and (self.is_count_given or candidates.scores[index] >= MIN_SCORE):
                kept.append(index)
        return Instances(*(field[kept[: self.num_individuals]] for field in candidates))

    def _crop(self, image: Image, detection: Array) -> Frame:
        side = max(round(float(detection[2])), 2)
        left, top = (round(float(center) + (1 - side) / 2) for center in detection[:2])
        window = left, top, side, side
        return fit_image(image, self.preprocess.image_size, "stretch", window, cv2.BORDER_REPLICATE)

    def choose_zoom(self, images: Sequence[Image]) -> float:
        """Return how many times as large the animals of some frames are as in training."""

        def score(zoom: float) -> float:
            best = []
            for image in images:
                found = self._detect(image, zoom)[:2]
                if len(found):
                    peaks = self._predict_batch([self._crop(image, row) for row in found])[2]
                    shown = np.minimum(found[:, 3] / SURE_SCORE, 1)
                    best.append((shown * peaks[:, :, 0, 2].mean(axis=1)).max())
            # of the better half, since the animal may be absent
            count = (len(images) + 1) // 2
            return float(sum(sorted(best, reverse=True)[:count])) / count

        if not images or (unzoomed := score(1.0)) >= self.min_mean_score:
            return 1.0
        best_score, zoom = max((score(zoom), zoom) for zoom in ZOOMS)
        return zoom if best_score > max(MIN_ZOOM_GAIN * unzoomed, self.min_mean_score / 3) else 1.0

    def _find_points(
        self,
        source: FrameSource,
        resume_files: Mapping[int, Path] | None,
        remarks: list[str],
        on_peaks: OnPeaks | None,
    ) -> Points:
        if isinstance(source, PreparedSource):
            return super()._find_points(source, resume_files, remarks, on_peaks)
        if (zoom := self.choose_zoom(_sample_frames(source))) != 1:
            write_line(f"{source.path}: the animals seem {zoom:g} times as large as in training.")
        shape = self.model.keypoints["count"], self.num_peaks, 3
        iter_rows = partial(self._iter_rows, source, zoom, remarks, on_peaks)
        if resume_files:
            key = (
                f"{self._resume_key(source, 0)} {zoom} {self.num_individuals} {self.is_count_given}"
            )
            row_shape = (PEAKS + int(np.prod(shape)),)
            rows = collect_resumably(resume_files[0], key, row_shape, iter_rows, _ends_frame)
        else:
            rows = np.concatenate(list(iter_rows(0)))
        ends = _ends_frame(rows)
        found = np.isfinite(rows[:, SCORE])
        frames, rows = (np.cumsum(ends) - ends)[found], rows[found]
        peaks = rows[:, PEAKS:].reshape(-1, *shape)
        if not len(rows):
            write_line(f"{source.path}: no animal was found. If it shows one, it needs labels.")
        is_video = self._is_video(source)
        columns = np.arange(len(frames)) - np.searchsorted(frames, frames)  # by confidence
        doubtful: Sequence[PossibleIdSwitch] = ()
        if is_video and len(rows) and not self.is_single:
            fps = source.reader.native_fps if source.reader and not self.fps else self.fps
            poses = Posed(frames, peaks[:, :, 0, :2], peaks[:, :, 0, 2], rows[:, SIDE], fps)
            identities = track_recording(self.tracker, poses, self.num_individuals)
            columns, doubtful = identities.individuals, identities.possible_switches
        count = self.num_individuals or int(columns.max(initial=0)) + 1
        points = np.full((int(ends.sum()), count, shape[0], 3), np.nan, np.float32)
        for column in range(count):
            mine = columns == column
            its_peaks = np.full((len(points), *shape), np.nan, np.float32)
            its_peaks[frames[mine]] = peaks[mine]
            points[:, column] = (
                PeakChooser().add(its_peaks, is_last=True) if is_video else its_peaks[:, :, 0]
            )
        return Points(points, peaks[columns >= 0, :, 0, 2].mean(axis=1), is_video, doubtful)

    def _iter_rows(
        self,
        source: FrameSource,
        zoom: float,
        remarks: list[str],
        on_peaks: OnPeaks | None,
        start: int,
    ) -> Iterator[Array]:
        """Yield the rows from frame ``start`` on; add the OOD check to ``remarks``."""
        follows = self.is_single and self.num_peaks > 1 and self._is_video(source)
        find = partial(self._follow if follows else self._find, zoom=zoom)
        to_check, num_surplus = frames_to_check(source), 0
        first, tasks = _split_into_tasks(source, start)
        t = first
        for instances, sample, surplus in thread_map(find, tasks):
            rows = np.concatenate([_to_rows(each) for each in instances])
            num_stored = max(start - t, 0)
            yield rows[np.cumsum(_ends_frame(rows)) - _ends_frame(rows) >= num_stored]
            if on_peaks is not None:
                on_peaks(rows[:, PEAKS:].reshape(len(rows), -1, self.num_peaks, 3))
            if sample is not None and to_check.intersection(range(t, t + len(instances))):
                remarks += self._check(*sample, [0])
            num_surplus, t = num_surplus + surplus, t + len(instances)
        if num_surplus > 0.05 * (t - first):
            write_line(
                f"{source.path}: {num_surplus} frames seem to show more than "
                f"{self.num_individuals} animals. To keep the others, give their number with "
                "--individuals."
            )


def find_instances(model: Model, image: Image) -> tuple[Array, Array]:
    """Find all instances of a frame (H, W, 3) uint8 RGB, with a model that has a detector.

    Returns:
        Keypoints (N, K, 2) in pixels and their scores (N, K), the most confident instance first.
    """
    [instances] = TopDownPredictor(model, "the model").find([image])
    return instances.peaks[:, :, 0, :2], instances.peaks[:, :, 0, 2]


def _is_near(pose: Array, others: Array, side: float) -> bool:
    """Return whether a pose (K, 2) in a crop of this side is one of the others (N, K, 2)."""
    distances = np.median(np.linalg.norm(others - pose, axis=-1), axis=-1)
    return bool((distances < MIN_POSE_DISTANCE * side).any())


def _to_rows(instances: Instances) -> Array:
    count, values = len(instances.scores), int(np.prod(instances.peaks.shape[1:]))
    rows = np.full((max(count, 1), PEAKS + values), np.nan, np.float32)
    rows[:count, SCORE], rows[:count, SIDE] = instances.scores, instances.sides
    rows[:count, PEAKS:] = instances.peaks.reshape(count, values)
    rows[-1, ENDS_FRAME] = 1
    return rows


def _ends_frame(rows: Array) -> Array:
    ends: Array = rows[:, ENDS_FRAME] == 1
    return ends


def _split_into_tasks(source: FrameSource, start: int) -> tuple[int, Iterator[list[Image]]]:
    """Return the first frame of the task that holds frame ``start``, and the tasks from there on.

    Those of a video begin at the same frames in a resumed run, whose keyframes are thus the same.
    """

    def length(*sides: int) -> int:
        return min(FRAMES_PER_TASK, max(MAX_TASK_PIXELS // math.prod(sides), 1))

    if isinstance(source, VideoSource):
        start -= start % length(*source.size)
        images = source.iter_whole_frames(start)
    else:
        images = (image for image, _ in source.iter_frames(0, start))
    return start, ([image, *islice(images, length(*image.shape[:2]) - 1)] for image in images)


def _sample_frames(source: FrameSource) -> list[Image]:
    """Return a few frames from all over a recording; where a seek lands does not matter."""
    if (reader := source.reader) is None:
        return [source.read_image(t) for t in evenly_spaced(len(source.images), NUM_ZOOM_FRAMES)]
    images: list[Image] = []
    for t in evenly_spaced(reader.stated_length or 1, NUM_ZOOM_FRAMES):
        try:
            images += islice(reader.iter_candidates(t), 1)
        except OSError:  # a damaged video is reported by the pass over it
            break
    return images
