"""Shared by metrics: units, frames and their names, scores of images and of keypoints."""

from collections.abc import Sequence
from typing import Any, Literal

import numpy as np
import torch
from torch import Tensor

from components.baselines import KeypointBaselines
from components.ops.image.isotropic import aspect_ratio, axis_scales
from components.ops.stats.aggregate import aggregate_frames, aggregate_steps
from registry.contract import Batch, Landmarks, Outputs, need
from registry.evaluation.keypoint_names import pair_names
from registry.findings import Finding
from registry.type_aliases import Array

Normaliser = Literal["image", "eyes", "pixels"]
Eyes = Sequence[int | Sequence[int]]
UNITS = {"image": "% of image", "eyes": "% of eye distance", "pixels": "px"}
MAX_BLOCK_ROWS = 2**12
_MIN_EYE_DISTANCE = 1 / 64  # eyes closer to each other than one pixel of 128 are not a usable unit


def item_names(batch: Batch, count: int) -> Sequence[str]:
    """Return the names of the items, or their indices if they have no names."""
    return batch.name or [str(i) for i in range(count)]


def get_landmarks(outputs: Outputs) -> Landmarks:
    """Return the landmarks of the driving images.

    Raises:
        ValueError: a position is not finite.
    """
    landmarks: Landmarks = need(outputs, "landmarks")
    invalid = ~landmarks.xy.isfinite().all(dim=-1).all(dim=0)
    if invalid.any():  # skipping such frames would improve the score
        raise ValueError(
            f"the position of landmark {int(invalid.int().argmax())} is not finite (NaN or "
            "infinite) in some frames, so the model cannot be scored. Its weights, or those of an "
            "evaluation network, are damaged."
        )
    return landmarks


def to_numpy(tensor: Tensor) -> Array:
    """Return a tensor as a float64 array."""
    return tensor.detach().cpu().double().numpy()


def append_batch(batches: list[Array], rows: Array) -> None:
    """Append the rows of a batch, after joining earlier batches into blocks of growing size.

    Thousands of small arrays between freed images would fragment the heap.
    """
    while len(batches) > 1 and len(batches[-2]) <= len(batches[-1]) < MAX_BLOCK_ROWS:
        batches[-2:] = [np.concatenate(batches[-2:])]
    batches.append(rows)


def isotropic_scales(batch: Batch) -> Array:
    """Return the factors (2,) on x and y that give a pixel the same length along both axes."""
    for images in (batch.driving, batch.target, batch.frames):
        if images is not None:
            return np.array(axis_scales(aspect_ratio(images)))
    return np.ones(2)


def scale_offsets(offsets: Any, sides: Any) -> Any:
    """Convert offsets from normalized coordinates ([-1, 1] on each axis) to other units.

    Args:
        offsets: (..., 2).
        sides: width and height of the image in the new unit: a number, or (..., 2).
    """
    return offsets * sides / 2


def offset_lengths(offsets: Array, sides: Any) -> Array:
    """Return the lengths (...) of offsets (..., 2), converted as in `scale_offsets`."""
    return np.linalg.norm(scale_offsets(offsets, sides), axis=-1)


class StillBaseline:
    """Base class of landmark metrics whose baseline is a static landmark."""

    baseline = "still_landmarks"

    def guess(self, batch: Batch) -> Outputs:
        """Return one static landmark at the image centre."""
        images = need(batch, "driving")
        return Outputs(landmarks=Landmarks(xy=images.new_zeros(len(images), 1, 2)))


class ImageScore:
    """Mean over frames of what `compare` returns, for renders or for each predicted frame.

    Renders are compared with their targets, and the baseline copies the source. Predicted frames
    are compared with the last frames of their clip, and a value per time step is also reported; the
    pipeline supplies their baselines. Images are clipped to [0, 1].

    If the outputs have ``extra.samples`` (B, N, T, 3, H, W), further forecasts of the same frames,
    the score is the mean over all forecasts. The score of each clip's best forecast is also
    reported.

    Subclasses set ``metric`` and ``unit``, and implement `compare`. It takes images and targets
    (B, 3, H, W) in [0, 1], and returns (B,), or (B, n) if the subclass overrides `compute`.
    """

    reads: tuple[str, ...] = ("render|frames",)
    baseline = "copy_source"
    higher_is_better = False
    metric: str
    unit: str
    # see registry.evaluation.batch_loop
    _tallies: tuple[str, ...] = ("scores", "names", "best_scores")

    def __init__(self) -> None:
        self.scores: list[Array] = []
        self.names: list[str] = []
        self.best_scores: list[Array] = []  # per clip, if there are several forecasts
        self.num_context: int | None = None

    def compare(self, image: Tensor, target: Tensor) -> Tensor:
        """Return one or more scores for each image."""
        raise NotImplementedError

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch."""
        if outputs.frames is not None:
            self.num_context = context_length(batch, outputs.frames.shape[1])
            images = outputs.frames
            targets = need(batch, "frames", "a dataset of clips (data.test)")[:, self.num_context :]
        else:
            images = need(outputs, "render")[:, None]
            targets = need(batch, "target")[:, None]
        forecasts = [images, *outputs.extra.get("samples", images[:, :0]).unbind(1)]
        scores = np.stack([self._score_frames(forecast, targets) for forecast in forecasts])
        self.scores.append(scores.mean(axis=0))
        if len(forecasts) > 1:
            best = np.max if self.higher_is_better else np.min
            self.best_scores.append(best(scores.mean(axis=2), axis=0))
        self.names += item_names(batch, len(images))

    def _score_frames(self, images: Tensor, targets: Tensor) -> Array:
        pairs = zip(images.clamp(0, 1).unbind(1), targets.unbind(1))
        scores = [self.compare(image, target) for image, target in pairs]
        return torch.stack(scores, dim=1).cpu().numpy()

    def guess(self, batch: Batch) -> Outputs | None:
        """Copy the source."""
        return None if batch.source is None else Outputs(render=batch.source)

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        row = aggregate_steps(self.scores, self.names, self.num_context)
        if self.best_scores:
            row["extra"]["best forecast"] = float(np.concatenate(self.best_scores).mean())
        return {"metric": self.metric, "unit": self.unit, **row}


def context_length(batch: Batch, predicted: int) -> int:
    """Return the number of frames of a clip before the predicted ones.

    Raises:
        ValueError: the clip is shorter than the prediction.
    """
    given = "states" if batch.frames is None and batch.states is not None else "frames"
    total = need(batch, given, "a dataset of clips (data.test)").shape[1]
    if total < predicted:
        raise ValueError(f"{predicted} frames were predicted, but the clips have only {total}.")
    return int(total - predicted)


class KeypointScore:
    """Distances of predicted keypoints to annotated ones: mean over keypoints, then over frames.

    Args:
        normaliser: ``image``: percent of the image side; ``eyes``: percent of the distance between
            two keypoints, skipping frames where that distance is below 1/64 (one pixel at size
            128); ``pixels``: original pixels of the crop, whose size the dataset provides.
        eyes: indices of the two eye keypoints; each may be a list of indices, whose points are
            averaged.
        activities: name prefixes that group clips; the value is then the mean of the groups' means,
            which are also reported, as is the mean over frames.
        landmarks, keypoints: which landmarks correspond to which keypoints; None for all.
        radius_px: score the percentage of keypoints within this distance, in original pixels times
            ``accuracy_scale``, instead of the distance.
        accuracy_scale: factor applied to distances before they are compared with ``radius_px``.
    """

    reads: tuple[str, ...] = ("landmarks",)
    competitors = KeypointBaselines
    _unpaired_labels: Sequence[str] = ()
    _tallies = ("predictions", "targets", "image_sizes", "names")

    def __init__(
        self,
        normaliser: Normaliser,
        eyes: Eyes,
        activities: Sequence[str],
        landmarks: Sequence[int] | None = None,
        keypoints: Sequence[int] | None = None,
        radius_px: float | None = None,
        accuracy_scale: float = 1.0,
    ) -> None:
        self.normaliser = normaliser if radius_px is None else "pixels"
        self.eyes = list(eyes)
        self.activities = activities
        self.landmarks = landmarks
        self.keypoints = keypoints
        self.radius_px = radius_px
        self.accuracy_scale = accuracy_scale
        self.higher_is_better = radius_px is not None
        self.predictions: list[Array] = []
        self.targets: list[Array] = []
        self.image_sizes: list[Array] = []
        self.names: list[str] = []
        self.baseline_scores: dict[str, Array] = {}  # of each frame, for paired differences

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch: landmarks; keypoints, size, name."""
        targets = to_numpy(need(batch, "keypoints", "an annotated dataset (data.test)"))
        append_batch(self.predictions, to_numpy(get_landmarks(outputs).xy))
        append_batch(self.targets, targets)
        append_batch(self.image_sizes, self._image_sizes(batch, targets))
        self.names += item_names(batch, len(targets))

    def _check_counts(self, advice: str = "") -> None:
        """Raise ValueError unless each scored landmark has a keypoint."""
        num_landmarks = select_points(self.predictions[-1], self.landmarks).shape[1]
        num_keypoints = select_points(self.targets[-1], self.keypoints).shape[1]
        if num_landmarks != num_keypoints:
            raise ValueError(
                f"{num_landmarks} landmarks but {num_keypoints} keypoints; {advice}choose some "
                "with the metric's landmarks= and keypoints=."
            )

    def _scored_targets(self) -> Array:
        """Return the annotated keypoints (N, J, 2) that are scored."""
        return select_points(np.concatenate(self.targets), self.keypoints)

    def _pair_names(self, predicted: Sequence[str], labelled: Sequence[str]) -> list[str]:
        """Pair keypoints by name, unless indices were given; return the unpaired names."""
        pairs = pair_names(predicted, labelled)
        if pairs is None or self.landmarks is not None or self.keypoints is not None:
            return []
        self.landmarks, self.keypoints = pairs
        self._unpaired_labels = [name for name in labelled if name not in predicted]
        return [*(name for name in predicted if name not in labelled), *self._unpaired_labels]

    def _image_sizes(self, batch: Batch, targets: Array) -> Array:
        """Return each image's width and height (B, 2) in the metric's unit; NaN if undefined."""
        scales = isotropic_scales(batch)
        if self.normaliser == "image":
            shares = batch.extra.get("picture_share")  # of crops by data.finder
            sizes = np.full((len(targets), 2), 100 * scales)
            return sizes if shares is None else sizes * to_numpy(shares)[:, None]
        if self.normaliser == "eyes":
            first_eye, second_eye = (
                select_points(targets, np.atleast_1d(eye).tolist()).mean(axis=1)
                for eye in self.eyes
            )
            eye_distance = np.linalg.norm(scales * (first_eye - second_eye), axis=-1, keepdims=True)
            return 200 * scales / np.where(eye_distance >= _MIN_EYE_DISTANCE, eye_distance, np.nan)
        return to_numpy(need(batch, "size"))

    def frame_scores(self, points: Array) -> Array:
        """Return the score (N,) of each frame; NaN if it has no annotation or is not measurable.

        Shapes: points (N, J, 2), the predicted keypoints.
        """
        targets = self._scored_targets()
        sizes = np.concatenate(self.image_sizes)[:, None]
        distance = offset_lengths(points - targets, sizes)
        annotated = np.isfinite(targets).all(axis=-1)
        if self.radius_px is not None:
            within = 100.0 * (self.accuracy_scale * distance <= self.radius_px)
            distance = np.where(np.isfinite(distance), within, np.nan)
        total = np.where(annotated, distance, 0).sum(axis=1)
        count = annotated.sum(axis=1)
        return np.divide(total, count, out=np.full(len(count), np.nan), where=count > 0)

    def matched(self) -> tuple[Array, Array]:
        """Return predicted and annotated keypoints (N, J, 2) of the frames seen by `update`."""
        points = select_points(np.concatenate(self.predictions), self.landmarks)
        return points, self._scored_targets()

    def oracle_flip_score(self, points: Array, others: Array) -> tuple[float, float]:
        """Return the mean score if an oracle picks the better pose, and how often it flips.

        Shapes: points, others (N, J, 2); others have left and right exchanged.
        """
        scores, flipped_scores = self.frame_scores(points), self.frame_scores(others)
        valid = np.isfinite(scores)
        best = np.minimum(scores, flipped_scores)[valid].mean()
        return float(best), float((flipped_scores < scores)[valid].mean())

    def row(self, points: Array) -> dict[str, Any]:
        """Return value, interval, n and extra of predicted points, and any warnings."""
        row = aggregate_frames(self.frame_scores(points), self.names, self.activities)
        unannotated = np.isnan(self._scored_targets()).any(axis=2).all(axis=0)
        if unannotated.any():
            indices = ", ".join(map(str, np.flatnonzero(unannotated)))
            message = "keypoints {indices}: annotated in no test frame, so not scored"
            row["warnings"] = [Finding("unscored_keypoints", message, "note", indices=indices)]
        return row

    def score(self, points: Array, of_landmarks: bool = False) -> float:
        """Return the value of other predictions for the frames seen by `update`.

        Args:
            points: (N, J, 2), or (J, 2) for all frames: all keypoints of the annotation.
            of_landmarks: if True, ``points`` are indexed like the model's landmarks instead.

        Returns:
            NaN if `points` lacks a scored keypoint.
        """
        points = select_points(points, self.landmarks if of_landmarks else self.keypoints)
        targets = self._scored_targets()
        missing = np.isfinite(targets) & ~np.isfinite(points)
        return float("nan") if missing.any() else float(self.row(points)["value"])

    def keep_baseline(self, name: str, points: Array, of_landmarks: bool = False) -> None:
        """Store the frame scores of a baseline's points, which are given as for :meth:`score`."""
        points = select_points(points, self.landmarks if of_landmarks else self.keypoints)
        self.baseline_scores[name] = self.frame_scores(points)

    def keep_network(self, name: str, metric: KeypointScore) -> None:
        """Store the frame scores of a copy of this metric, which has seen another network."""
        self.baseline_scores[name] = metric.frame_scores(metric.matched()[0])


def select_points(points: Array, chosen: Sequence[int] | None) -> Array:
    """Return the `chosen` points of (..., J, 2), or all if it is None.

    Raises:
        ValueError: there is no such point.
    """
    if chosen is None:
        return points
    if out_of_range := [point for point in chosen if point >= points.shape[-2]]:
        raise ValueError(
            f"the score needs point {out_of_range[0]}, but there are only {points.shape[-2]}, from "
            "0: it belongs to other data."
        )
    return points[..., list(chosen), :]
