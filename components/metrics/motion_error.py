"""How well points move with the annotated keypoints from frame to frame."""

from collections import Counter
from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import numpy as np

from components.metrics._base import UNITS, KeypointScore, offset_lengths
from components.metrics.regression import Regression
from components.ops.stats.aggregate import split_frame_number
from registry.contract import Batch, Outputs
from registry.roles import METRICS
from registry.type_aliases import Array


@METRICS.register_module("metrics/motion_error")
class MotionError(Regression):
    """Mean distance between the predicted and the annotated movement of keypoints, in % of image.

    A constant offset is not penalised. Unlike ``metrics/jitter``, this metric does not reward
    static points: their error equals the annotated movement, which is also reported. Frame names
    must end in the frame number, as in ``<clip>/0012``.

    Args:
        gap: number of frames between the two compared frames; None for the most common gap between
            annotated frames.
        regression: map the landmarks to the keypoints first, by ridge regression on ``data.fit``.
            Required for unnamed landmarks.
        landmarks, keypoints: which landmarks are scored against which keypoints. If both are None,
            they are paired by their names, or else by their order.

    Raises:
        ValueError: no two annotated frames of a clip are ``gap`` apart, or the numbers of landmarks
            and keypoints differ.
    Source: none
    """

    fits = False

    def __init__(
        self,
        *,
        gap: int | None = None,
        regression: bool = False,
        landmarks: Sequence[int] | None = None,
        keypoints: Sequence[int] | None = None,
    ) -> None:
        if gap is not None and gap < 1:
            raise ValueError(f"gap={gap} must be 1 or more frames.")
        if regression and landmarks is not None:
            raise ValueError("a regression uses all landmarks. Leave out landmarks=.")
        super().__init__(keypoints=keypoints)
        self.gap = gap
        self.fits = regression
        self.landmarks = landmarks

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch: landmarks; keypoints, name."""
        super().update(outputs, batch)
        if not self.fits:
            self._check_counts("set regression=True, or ")

    def matched(self) -> tuple[Array, Array]:
        """Return predicted and annotated keypoints (N, J, 2) of the frames seen by `update`."""
        return super().matched() if self.fits else KeypointScore.matched(self)

    def frame_scores(self, points: Array) -> Array:
        """Return the error (N,) of the movement of points (N, J, 2) into each frame, or NaN."""
        offsets = points - self._scored_targets()
        earlier, later, _ = self._find_pairs()
        sizes = np.concatenate(self.image_sizes)[later, None]
        errors = offset_lengths(offsets[later] - offsets[earlier], sizes)  # (pairs, J)
        scores = np.full(len(offsets), np.nan)
        scores[later] = np.ma.masked_invalid(errors).mean(axis=1).filled(np.nan)
        return scores

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        points, _ = self.matched()
        row = self.row(points)
        row["extra"]["still points"] = self.row(np.zeros_like(points))["value"]
        row["extra"]["frames apart"] = float(self._find_pairs()[-1])
        return {"metric": "motion_error", "unit": UNITS["image"], **row}

    def _find_pairs(self) -> tuple[list[int], list[int], int]:
        """Return the rows of the earlier and later frames of annotated pairs, and the gap."""
        is_annotated = np.isfinite(np.concatenate(self.targets)).any(axis=(1, 2))
        keys = enumerate(map(split_frame_number, self.names))
        rows = {key: row for row, key in keys if key and is_annotated[row]}
        gaps = Counter(b[1] - a[1] for a, b in pairwise(sorted(rows)) if a[0] == b[0])
        gap = self.gap or max(sorted(gaps), key=gaps.__getitem__, default=1)
        starts = [(clip, frame) for clip, frame in rows if (clip, frame + gap) in rows]
        if not starts:
            raise ValueError(
                f"metrics/motion_error: no two annotated frames of a clip are {gap} apart. Set "
                "its gap=, or evaluate.max_items=None. Names must end in frame numbers."
            )
        earlier = [rows[start] for start in starts]
        later = [rows[clip, frame + gap] for clip, frame in starts]
        return earlier, later, gap
