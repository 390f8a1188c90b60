"""Detectors as they were in release 0.3.0: pipelines, such as ``pipelines/centernet``."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray
from torch import nn

from registry.protocols import role_defaults


def check_is_detector(part: Any) -> None:
    """Raise ValueError unless a part is a detector, or a pipeline that served as one in 0.3.0."""
    if not (hasattr(part, "find_instances") or hasattr(part, "detect")):
        raise ValueError(
            f"instance_detector must be one of detectors, but {type(part).__name__} has no method "
            "find_instances(frames, min_score, zoom)."
        )


class ReleasedCenterNet(nn.Module):
    """Gives the detector the members of a pipeline, and ``detect`` for a single frame."""

    task = "object-detection"

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return all parameters as the only group."""
        return {"detector": [p for p in self.parameters() if p.requires_grad]}

    def detect(
        self: Any, frame: NDArray[np.uint8], min_score: float, zoom: float = 1.0
    ) -> NDArray[np.float32]:
        """Return a row (N, 4) of centre x, centre y, side and score for each instance."""
        [found] = self.find_instances([frame], min_score, zoom)
        return np.column_stack((found.centers, found.sides, found.scores))


for _name, _default in role_defaults("pipelines").items():
    if not hasattr(ReleasedCenterNet, _name):
        setattr(ReleasedCenterNet, _name, _default)
