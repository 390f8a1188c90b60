"""Let a model with a detector label whole frames, as far as several views of an animal agree."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from components.data.formats.labels import Labels, make_labels
from components.data.media.frame import Frame
from components.data.pseudo_labels import select_labels
from components.ops.flips import flip_order
from registry.instances import Detections
from registry.type_aliases import Array
from zoo.inference.chain.estimates import Estimates
from zoo.inference.chain.locators import TopDown
from zoo.inference.chain.pose import PoseEstimator
from zoo.inference.chain.zoom import NUM_ZOOM_FRAMES, choose_zoom

SCALES = (1.0, 0.85, 1.18)  # of the crops that are compared
MAX_DISAGREEMENT = 0.02  # between two thirds of the views and their median, in sides of the crop
MIN_POINT_SCORE = 0.5
MIN_SURE_SHARE = 0.5  # of the points, for an instance to count as an animal
MAX_INSTANCES = 32  # of one frame


class SelfLabeller:
    """Labels the frames of one recording.

    Args:
        model: a loaded model with a detector.
        frames: of the recording; the size of the animals is measured on the first few.
    """

    def __init__(self, model: Any, frames: Sequence[Frame]) -> None:
        self.detection, self.pose = TopDown.of_model(model), PoseEstimator(model)
        self.zoom = choose_zoom(self.detection, self.pose, frames[:NUM_ZOOM_FRAMES])
        self._names, pairs = model.keypoints["names"], model.keypoints["flip_pairs"]
        self._is_mirrored, self._mirrored_order = bool(pairs), flip_order(len(self._names), pairs)

    def __call__(self, frame: Frame) -> Labels:
        """Return the animals of a frame, the clearest first, with their crops and sure points.

        A point is sure if the views agree on it and it has a high score.
        """
        [found] = self.detection.detect([frame], self.zoom)
        found = self.detection.shortlist(found)[:MAX_INSTANCES]
        count = self.pose.shape[0]
        views = np.empty((len(SCALES) * (2 if self._is_mirrored else 1), len(found), count, 3))
        xy = np.empty((len(found), count, 2), np.float32)
        for row, side in enumerate(found.sides):
            views[:, row] = self._look(frame, found[row : row + 1])
            xy[row] = select_labels(
                views[:, row], max_distance=MAX_DISAGREEMENT * side, min_score=MIN_POINT_SCORE
            )
        peaks = np.median(views, axis=0)[:, :, None].astype(np.float32)
        order = self.detection.choose(Estimates.of_frame(found.scores, found.sides, peaks))
        rows_kept = [row for row in order if np.isfinite(xy[row, :, 0]).mean() >= MIN_SURE_SHARE]
        xy = xy[rows_kept]
        centers, sides = found.centers[rows_kept].astype(float), found.sides[rows_kept, None]
        boxes = np.hstack((centers + 0.5 - sides / 2, sides, sides))
        return make_labels(self._names, [""] * len(xy), xy, boxes=boxes)

    def _look(self, frame: Frame, found: Detections) -> Array:
        """Return x, y and score (V, K, 3) of one detection in all its views."""
        scaled = (replace(found, sides=scale * found.sides) for scale in SCALES)
        crops = [self.detection.crop(frame, each)[0] for each in scaled]
        views: Array = self.pose.estimate(crops)[0][:, :, 0]
        if self._is_mirrored:
            mirrored = self.pose.estimate([_mirror(crop) for crop in crops])[0][:, :, 0]
            views = np.concatenate((views, mirrored[:, self._mirrored_order]))
        return views


def _mirror(crop: Frame) -> Frame:
    assert crop.affine is not None
    return Frame(crop.image[:, ::-1], crop.affine * np.array([[-1], [1]]))
