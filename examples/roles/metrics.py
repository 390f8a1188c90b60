"""A metric of how well discovered landmarks cover the annotated keypoints."""

from typing import Any

import numpy as np

from components.ops.stats.aggregate import aggregate_frames
from registry import METRICS
from registry.contract import Batch, Landmarks, Outputs, need


@METRICS.register_module("metrics/example/nearest")
class Nearest:
    """The mean distance from a keypoint to the nearest landmark, in percent of the image's side.

    Shapes:
        Outputs with landmarks.xy (B, K, 2), Batch with keypoints (B, J, 2) -> a row of metrics.json
    """

    reads = ("landmarks",)
    baseline = "image_centre"
    higher_is_better = False

    def __init__(self) -> None:
        self.scores: list[float] = []
        self.names: list[str] = []

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add the frames of a batch; missing keypoints are NaN, and are left out."""
        offsets = need(batch, "keypoints")[:, :, None] - need(outputs, "landmarks").xy[:, None]
        distances = offsets.norm(dim=-1).amin(dim=2)  # (B, J); the image is 2 wide
        self.scores += (50 * distances.nanmean(dim=1)).tolist()
        self.names += need(batch, "name")

    def guess(self, batch: Batch) -> Outputs:
        """Return the baseline, which is scored in the same way: one landmark at the centre."""
        keypoints = need(batch, "keypoints")
        return Outputs(landmarks=Landmarks(xy=keypoints.new_zeros(len(keypoints), 1, 2)))

    def compute(self) -> dict[str, Any]:
        """Return the mean over frames, with its 95 % interval from a bootstrap of the clips."""
        row = aggregate_frames(np.array(self.scores), self.names)
        return {"metric": "nearest", "unit": "% of image", **row}
