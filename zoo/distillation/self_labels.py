"""Let a model with a detector label whole frames, as far as several views of an animal agree."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import numpy as np

from components.data.formats.labels import Labels, make_labels
from components.data.media.frame import Frame
from components.data.pseudo_labels import find_consensus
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
        self._mirrored_order = flip_order(model.keypoints["count"], pairs) if pairs else None

    def __call__(self, frame: Frame) -> Labels:
        """Return the animals of a frame, the clearest first, with their crops and sure points.

        A point is sure if the views agree on it and it has a high score.
        """
        [found] = self.detection.detect([frame], self.zoom)
        found = self.detection.shortlist(found)[:MAX_INSTANCES]
        rows = [self._label(frame, found[index : index + 1]) for index in range(len(found))]
        count = self.pose.shape[0]
        peaks = np.reshape([points for points, _ in rows], (-1, count, 1, 3)).astype(np.float32)
        is_sure = np.reshape([sure for _, sure in rows], (-1, count)).astype(bool)
        order = self.detection.choose(Estimates.of_frame(found.scores, found.sides, peaks))
        rows_kept = [row for row in order if is_sure[row].mean() >= MIN_SURE_SHARE]
        xy = np.where(is_sure[..., None], peaks[:, :, 0, :2], np.nan)[rows_kept]
        centers, sides = found.centers[rows_kept].astype(float), found.sides[rows_kept, None]
        boxes = np.hstack((centers + 0.5 - sides / 2, sides, sides))
        return make_labels(self._names, [""] * len(xy), xy, boxes=boxes)

    def _label(self, frame: Frame, found: Detections) -> tuple[Array, Array]:
        """Return x, y and score (K, 3) of one detection, and which points (K,) are sure."""
        scaled = (replace(found, sides=scale * found.sides) for scale in SCALES)
        crops = [self.detection.crop(frame, each)[0] for each in scaled]
        views = self.pose.estimate(crops)[0][:, :, 0]
        if self._mirrored_order is not None:
            mirrored = self.pose.estimate([_mirror(crop) for crop in crops])[0][:, :, 0]
            views = np.concatenate((views, mirrored[:, self._mirrored_order]))
        points, agree = find_consensus(views, MAX_DISAGREEMENT * found.sides[0])
        return points, agree & (points[:, 2] >= MIN_POINT_SCORE)


def _mirror(crop: Frame) -> Frame:
    assert crop.affine is not None
    return Frame(crop.image[:, ::-1], crop.affine * np.array([[-1], [1]]))
