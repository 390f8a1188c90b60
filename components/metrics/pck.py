"""The percentage of correct keypoints."""

from collections.abc import Sequence
from typing import Any

from components.metrics.keypoint_error import KeypointError
from registry.roles import METRICS


@METRICS.register_module("metrics/pck")
class PCK(KeypointError):
    """Percentage of annotated keypoints predicted within a fraction of a reference length.

    The defaults are the protocol of Leeds Sports Pose: a fifth of the distance from the left
    shoulder to the right hip. Left and right are the person's own, and hidden joints count. An
    image whose reference is shorter than 1/128 of its side is left out.

    Args:
        reference: indices of the two keypoints whose annotated distance is the reference length.
        threshold: largest distance of a correct keypoint, as a fraction of the reference length.
        landmarks, keypoints: which landmarks are scored against which keypoints; None for all.

    Raises:
        ValueError: the reference is not two different keypoints, or the threshold is not positive.

    Source: none; Sapp and Taskar (2013) define it, and Tompson et al. (2014) apply it to LSP
    """

    def __init__(
        self,
        *,
        reference: tuple[int, int] = (9, 2),
        threshold: float = 0.2,
        landmarks: Sequence[int] | None = None,
        keypoints: Sequence[int] | None = None,
    ) -> None:
        if len(set(reference)) != 2 or not threshold > 0:
            raise ValueError("reference must be two different keypoints, and threshold above 0.")
        super().__init__(
            normaliser="eyes", eyes=reference, landmarks=landmarks, keypoints=keypoints
        )
        self.threshold = threshold
        # the base class measures distances in percent of the reference
        self.radius_px = 100 * threshold
        self.higher_is_better = True

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        return super().compute() | {"metric": "pck", "unit": f"% within {self.threshold:g}"}
