"""Keypoint predictors that need no trained model; reported next to every keypoint score."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from itertools import chain

import cv2
import numpy as np
from torch import Tensor

from components.data.media.image_spool import ImageSpool
from components.data.motion.point_tracking import track_or_hold
from components.data.motion.windows import remove_specks
from components.ops.stats.aggregate import clip_name, split_frame_number
from components.ops.stats.ridge import (
    MAX_FIT_FRAMES,
    cross_validation_groups,
    fit_by_visibility,
    fit_ridge,
    row_blocks,
)
from registry.contract import Batch, need
from registry.data.loader import evenly_spaced
from registry.type_aliases import Array

Prediction = tuple[Array | None, str]

BASELINE_NAMES = ("predict_mean", "nearest_frame", "ridge_pixels", "ridge_blob", "tracking")
THUMBNAIL_SIZE = 32  # pixels; side of the images compared pixel by pixel
# The difference from the background, in grey levels of 255, that counts as foreground.
FOREGROUND_THRESHOLD = 15
STATIC_THRESHOLD = 8  # with a static camera, 80 % of the pixels differ less from the background
MIN_BACKGROUND_FRAMES = 5
NO_STATIC_CAMERA = f"no still camera (or fewer than {MIN_BACKGROUND_FRAMES} frames)"
MAX_BACKGROUND_FRAMES = 200  # the background of a clip is the median of these
BLOCK_FRAMES = 500  # frames whose pixels are predicted from at a time
NUM_BLOB_FEATURES = 9


class KeypointBaselines:
    """Predict keypoints of other frames from the annotated frames of ``data.fit`` alone.

    - ``predict_mean``: the mean position of each keypoint.
    - ``nearest_frame``: the keypoints of the nearest annotated frame, compared as 32 x 32 grey
      pixels.
    - ``ridge_pixels``: ridge regression on these pixels.
    - ``ridge_blob``: with a still camera, ridge regression on centre, axes and extents of the
      foreground; the background is the median of the clip's frames.
    - ``tracking``: the keypoints of the nearest annotated frame of the same clip, tracked from
      frame to frame, forwards or backwards, by ``cv2.calcOpticalFlowPyrLK``. It sees only the
      evaluated frames in between, so it improves as more frames are evaluated.

    The ridge penalty is the one that best predicts parts of clips left out of the fit. A keypoint
    not annotated in a frame is learned from the other frames. Frames that the last two cannot
    predict get the mean; if that is most frames, there is no prediction.

    Of more than `MAX_FIT_FRAMES` annotated frames, every second, fourth or further one is kept.
    """

    _num_offered = 0  # annotated frames
    _stride = 1  # between those that are kept

    def __init__(self) -> None:
        self._fit_frames, self._test_frames = _GreyFrames(), _GreyFrames()
        self._fit_keypoints: list[Array] = []

    def fit(self, batch: Batch) -> None:
        """Add a batch of ``data.fit``: driving, keypoints, name."""
        self._absorb("fit", *self._condense("fit", batch, self._num_offered))

    def update(self, batch: Batch) -> None:
        """Add a batch of frames to predict: driving, name; annotations are ignored."""
        self._absorb("test", *self._condense("test", batch, len(self._test_frames.names)))

    def _condense(
        self, split: str, batch: Batch, start: int
    ) -> tuple[Iterable[Array], list[str], Array | None, int]:
        """Return what is kept of a batch whose first frame has this number, in any process.

        Returns:
            The grey images, their names, their keypoints if they are fitted on, and the number of
            the frame after the batch.
        """
        is_fit = split == "fit"
        if is_fit and batch.keypoints is None:
            return (), [], None, start
        images: Tensor = need(batch, "driving")
        stop = start + len(images)
        stride = _choose_stride(stop) if is_fit else 1
        kept = slice(-start % stride, None, stride)
        names = list(batch.name or map(str, range(start, stop)))[kept]
        # a copy, since the tensor behind a view would fragment the heap
        keypoints = need(batch, "keypoints")[kept].cpu().double().numpy().copy() if is_fit else None
        return to_grayscale(images[kept]), names, keypoints, stop

    def _absorb(
        self, split: str, images: Iterable[Array], names: list[str], xy: Array | None, stop: int
    ) -> None:
        """Add the next result of `_condense`."""
        if xy is not None:
            while self._stride < _choose_stride(stop):
                self._stride *= 2
                self._fit_keypoints = [np.concatenate([xy[:0], *self._fit_keypoints])[::2]]
                del self._fit_frames.images[1::2]
                del self._fit_frames.names[1::2]
            self._fit_keypoints.append(xy)
            self._num_offered = stop
        frames = self._fit_frames if split == "fit" else self._test_frames
        frames.names += names
        for image in images:
            frames.images.append(image)

    def predict(self) -> dict[str, Prediction]:
        """Return, per predictor, the keypoints (N, J, 2) of the frames in order, and a remark.

        If there is no prediction, the remark says why. Keypoints never annotated are NaN.
        """
        fit_frames, test_frames = self._fit_frames, self._test_frames
        keypoints = (
            np.concatenate(self._fit_keypoints)
            if self._fit_keypoints
            else np.full((1, 1, 2), np.nan)
        )
        if not np.isfinite(keypoints).any():
            return dict.fromkeys(
                BASELINE_NAMES, (None, "no annotated frames to learn from (data.fit)")
            )
        groups = cross_validation_groups(fit_frames.names)
        fit_pixels = fit_frames.pixels()
        count = len(test_frames.names)
        blocks = row_blocks(count, BLOCK_FRAMES)

        def predict_mean(rows: Array, y: Array) -> Array:
            return np.broadcast_to(y.mean(axis=0), (count, y.shape[1]))

        def predict_by_ridge(rows: Array, y: Array) -> Array:
            predict, _ = fit_ridge(fit_pixels[rows], y, groups[rows])
            return np.concatenate([predict(test_frames.pixels(block)) for block in blocks])

        mean = fit_by_visibility(keypoints, count, predict_mean)
        linear = fit_by_visibility(keypoints, count, predict_by_ridge)
        nearest = _copy_nearest(fit_pixels, keypoints, map(test_frames.pixels, blocks))
        predictions = {
            "predict_mean": (mean, ""),
            "nearest_frame": (nearest, ""),
            "ridge_pixels": (linear, ""),
            "ridge_blob": self._predict_from_blobs(keypoints, groups, mean),
            "tracking": _fill_with_mean(
                _track_keypoints(fit_frames, keypoints, test_frames),
                mean,
                "no annotated frame of the same clip",
            ),
        }
        if self._stride == 1:
            return predictions
        subset = f"from {len(keypoints):,} of the {self._num_offered:,} frames of data.fit"
        return {
            name: (points, f"{note}; {subset}" if note else subset)
            for name, (points, note) in predictions.items()
        }

    def _image(self, row: int) -> Array:
        """Return a frame; the annotated ones are counted first."""
        num_fit = len(self._fit_frames.names)
        if row < num_fit:
            return self._fit_frames.images[row]
        return self._test_frames.images[row - num_fit]

    def _predict_from_blobs(self, keypoints: Array, groups: Array, mean: Array) -> Prediction:
        """Predict by ridge regression on the shape of the foreground."""
        names = [*self._fit_frames.names, *self._test_frames.names]
        features = np.full((len(names), NUM_BLOB_FEATURES), np.nan)
        rows_by_clip = defaultdict(list)
        for row, name in enumerate(names):
            rows_by_clip[clip_name(name)].append(row)
        moving_camera_clips = set()
        for clip, rows in rows_by_clip.items():
            background = _find_background(self._image, rows)
            if background is None:
                moving_camera_clips.add(clip)
                continue
            for row in rows:
                features[row] = describe_blob(cv2.absdiff(self._image(row), background))
        fit_x, test_x = np.split(features, [len(keypoints)])
        fit_valid, test_valid = np.isfinite(fit_x).all(axis=1), np.isfinite(test_x).all(axis=1)
        points = np.full(mean.shape, np.nan)
        if fit_valid.any():
            scale = fit_x[fit_valid].std(axis=0) + 1e-9

            def predict_by_ridge(rows: Array, y: Array) -> Array:
                predict, _ = fit_ridge(fit_x[rows] / scale, y, groups[rows])
                return predict(test_x[test_valid] / scale)

            known = np.where(fit_valid[:, None, None], keypoints, np.nan)
            points[test_valid] = fit_by_visibility(known, test_valid.sum(), predict_by_ridge)
        test_clips = set(map(clip_name, self._test_frames.names))
        reason = "nothing moves"
        if moving_camera_clips & test_clips:
            num_moving = len(moving_camera_clips & test_clips)
            reason = f"{NO_STATIC_CAMERA} in {num_moving} of {len(test_clips)} clips"
        elif not fit_valid.any():
            reason = f"{NO_STATIC_CAMERA} in data.fit"
        return _fill_with_mean(points, mean, reason)


def _choose_stride(count: int) -> int:
    """Return the least power of two that leaves at most `MAX_FIT_FRAMES` of so many frames."""
    return 1 << ((count - 1) // MAX_FIT_FRAMES).bit_length()


class _GreyFrames:
    """Grey images and names of frames."""

    def __init__(self) -> None:
        self.images = ImageSpool()
        self.names: list[str] = []

    def pixels(self, block: slice = slice(None)) -> Array:
        """Return (N, THUMBNAIL_SIZE * THUMBNAIL_SIZE) in [0, 1]."""
        size = (THUMBNAIL_SIZE, THUMBNAIL_SIZE)
        rows = range(len(self.images))[block]
        thumbnails = np.empty((len(rows), *size))
        for thumbnail, row in zip(thumbnails, rows):
            image = self.images[row].astype(np.float64)
            thumbnail[:] = cv2.resize(image, size, interpolation=cv2.INTER_AREA) / 255
        return thumbnails.reshape(len(rows), -1)


def to_grayscale(images: Tensor) -> Array:
    """Return images (B, 3, H, W) in [0, 1] as grey ones (B, H, W) uint8."""
    weights = images.new_tensor((0.299, 0.587, 0.114))[:, None, None]
    grey = (255 * (images * weights).sum(dim=1)).round().clamp(0, 255)
    return grey.byte().cpu().numpy()


def _copy_nearest(fit_pixels: Array, keypoints: Array, blocks: Iterable[Array]) -> Array:
    """Return each keypoint as it is in the nearest frame that has it.

    Shapes: fit_pixels (F, P), keypoints (F, J, 2), blocks (n, P) of N frames in all -> (N, J, 2)
    """
    squared_norms = (fit_pixels**2).sum(axis=1)

    def predict(pixels: Array) -> Array:
        distances = -2 * pixels @ fit_pixels.T
        distances += squared_norms  # now squared distances, up to a constant for each row

        def copy(rows: Array, y: Array) -> Array:
            candidates = distances if rows.all() else distances[:, rows]
            return np.take(y, candidates.argmin(axis=1), axis=0)

        return fit_by_visibility(keypoints, len(pixels), copy)

    return np.concatenate([predict(pixels) for pixels in blocks])


def _fill_with_mean(points: Array, mean: Array, reason: str) -> Prediction:
    """Fill gaps with the mean, or give up if most frames are gaps; the remark says so."""
    gaps = ~np.isfinite(points) & np.isfinite(mean)
    count = int(gaps.any(axis=(1, 2)).sum())
    if 2 * count > len(points):
        return None, reason
    note = f"the mean in {count} of {len(points)} frames: {reason}" if count else ""
    return np.where(gaps, mean, points), note


def background_difference(frames: Array) -> Array | None:
    """Return how much each pixel differs from the clip's background, the median of its frames.

    None if the camera moves or there are fewer than `MIN_BACKGROUND_FRAMES` frames.

    Shapes: (T, H, W) uint8 -> (T, H, W) uint8
    """
    background = _find_background(frames.__getitem__, range(len(frames)))
    if background is None:
        return None
    return np.stack([cv2.absdiff(frame, background) for frame in frames])


def _find_background(read: Callable[[int], Array], rows: Sequence[int]) -> Array | None:
    """Return the median (H, W) of a clip's frames; None as for `background_difference`."""
    if len(rows) < MIN_BACKGROUND_FRAMES:
        return None
    frames = [read(rows[index]) for index in evenly_spaced(len(rows), MAX_BACKGROUND_FRAMES)]
    background = np.rint(np.median(frames, axis=0)).astype(np.uint8)
    differences = np.stack([cv2.absdiff(frame, background) for frame in frames])
    is_moving = np.median(differences, axis=0) > STATIC_THRESHOLD
    return None if is_moving.mean() > 0.2 else background


def describe_blob(difference: Array) -> Array:
    """Return position and shape of the foreground, from a frame's difference to the background.

    Regions smaller than a twentieth of the largest one are noise.

    Shapes: (H, W) uint8 -> (9,): centre (x, y), second moments (xx, xy, yy) and extents (left, top,
        right, bottom) in normalized coordinates; NaN where nothing moves.
    """
    rows, columns = np.nonzero(remove_specks(difference > FOREGROUND_THRESHOLD, 1 / 20))
    if not len(rows):
        return np.full(NUM_BLOB_FEATURES, np.nan)
    height, width = difference.shape
    x = (2 * columns + 1) / width - 1
    y = (2 * rows + 1) / height - 1
    dx = x - x.mean()
    dy = y - y.mean()
    moments = (dx * dx).mean(), (dx * dy).mean(), (dy * dy).mean()
    return np.array([x.mean(), y.mean(), *moments, x.min(), y.min(), x.max(), y.max()])


def _track_keypoints(fit_frames: _GreyFrames, keypoints: Array, test_frames: _GreyFrames) -> Array:
    """Follow each keypoint from the nearest frame of the clip where it is annotated.

    Returns:
        (N, J, 2); NaN where no frame of the clip has the keypoint.
    """
    clips = defaultdict(list)
    rows = chain(enumerate(fit_frames.names), enumerate(test_frames.names, -len(test_frames.names)))
    for row, name in rows:  # frames to predict have negative indices
        if parsed := split_frame_number(name):
            clips[parsed[0]].append((parsed[1], row))
    points = np.full((len(test_frames.names), *keypoints.shape[1:]), np.nan)
    best_gap = np.full(points.shape[:2], np.inf)
    for frames in clips.values():
        if len({row >= 0 for _, row in frames}) == 1:  # nothing to predict, or to start from
            continue
        for direction in (1, -1):
            # Sort (frame number, row) by time; an annotated frame precedes its copy to predict.
            order = sorted(frames, key=lambda frame: (direction * frame[0], frame[1] < 0))
            tracked = np.full(keypoints.shape[1:], np.nan)
            start_frame, previous_image = np.full(len(tracked), np.inf), None
            for number, row in order:
                image = fit_frames.images[row] if row >= 0 else test_frames.images[row]
                if previous_image is not None:
                    tracked = track_or_hold(previous_image, image, tracked)
                if row >= 0:
                    annotated = np.isfinite(keypoints[row]).all(axis=-1)
                    tracked[annotated], start_frame[annotated] = keypoints[row][annotated], number
                else:
                    gap = np.abs(number - start_frame)
                    closer = gap < best_gap[row]
                    points[row][closer], best_gap[row][closer] = tracked[closer], gap[closer]
                previous_image = image
    return points
