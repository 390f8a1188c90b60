"""Distance between predicted landmarks and annotated keypoints, with nothing fitted."""

from collections.abc import Sequence
from typing import Any

import numpy as np

from components.metrics._base import UNITS, Eyes, KeypointScore, Normaliser, select_points
from components.ops.flips import flip_order
from registry.contract import Batch, Outputs
from registry.roles import METRICS


@METRICS.register_module("metrics/keypoint_error")
class KeypointError(KeypointScore):
    """Mean Euclidean distance over annotated keypoints, then over frames or activities.

    Args:
        normaliser: ``image``: percent of the image side; ``eyes``: percent of the distance between
            the two points of ``eyes``, skipping frames where that distance is below 1/64 (one pixel
            at size 128); ``pixels``: original pixels of the crop.
        landmarks, keypoints: which landmarks are scored against which keypoints. If both are None,
            they are paired by their names, or else by their order.
        eyes: indices of the two eye keypoints (36, 45 are the outer corners of 300-W), or a list of
            indices for each eye, whose points are averaged.
        flip_pairs: left/right landmark indices. If given, also report the error when an oracle
            swaps the pairs wherever that lowers the error, and the fraction of swapped frames.
        activities: name prefixes that group clips; the value is then the mean of the groups' means,
            as in the paper. The groups' means and the mean over frames are also reported.

    Source: keypointgan sec 5; keypointgan table 1
    Differs: the interval is a 95 % bootstrap over clips (over frames, if there is one clip)
    """

    def __init__(
        self,
        *,
        normaliser: Normaliser = "image",
        landmarks: Sequence[int] | None = None,
        keypoints: Sequence[int] | None = None,
        eyes: Eyes = (36, 45),
        flip_pairs: Sequence[Sequence[int]] = (),
        activities: Sequence[str] = (),
    ) -> None:
        super().__init__(normaliser, eyes, activities, landmarks, keypoints)
        self.flip_pairs = flip_pairs

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch: landmarks; keypoints, size, name."""
        super().update(outputs, batch)
        flip_order(self.predictions[-1].shape[1], self.flip_pairs)  # fail early on invalid pairs
        self._check_counts()

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        predictions = np.concatenate(self.predictions)
        points = select_points(predictions, self.landmarks)
        row = self.row(points)
        if self.flip_pairs:
            flipped = predictions[:, flip_order(predictions.shape[1], self.flip_pairs)]
            oracle_error, flip_rate = self.oracle_flip_score(
                points, select_points(flipped, self.landmarks)
            )
            row["extra"]["oracle left/right"] = oracle_error
            row["extra"]["exchanged by the oracle"] = flip_rate
        return {"metric": "keypoint_error", "unit": UNITS[self.normaliser], **row}
