"""A detector that needs no training: animals are what differs from a plain floor."""

from collections.abc import Sequence

import cv2
import numpy as np
from numpy.typing import NDArray
from torch import nn

from registry import DETECTORS
from registry.instances import Detections


@DETECTORS.register_module("detectors/example/blobs")
class Blobs(nn.Module):
    """Find the connected regions whose brightness differs from the median of their frame.

    Args:
        crop_side: side of the crop around a region, in pixels.
        threshold: least difference, in grey levels from 0 to 255.
        min_area: a region with this many pixels has the score 0.5; larger ones approach 1.
        single: whether a frame is expected to show only one animal.

    Shapes:
        frames (H, W, 3) uint8 -> the Detections of each
    """

    def __init__(
        self,
        *,
        crop_side: float = 48.0,
        threshold: float = 60.0,
        min_area: float = 30.0,
        single: bool = False,
    ) -> None:
        super().__init__()
        self.crop_side, self.threshold, self.min_area = crop_side, threshold, min_area
        self.single = single

    def find_instances(
        self, frames: Sequence[NDArray[np.uint8]], min_score: float, zoom: float
    ) -> list[Detections]:
        """Return the regions of each frame, the largest first."""
        results = []
        for frame in frames:
            grey = frame.mean(axis=-1)
            mask = np.abs(grey - np.median(grey)) > self.threshold
            _, _, statistics, centers = cv2.connectedComponentsWithStats(mask.astype(np.uint8))
            areas = statistics[1:, cv2.CC_STAT_AREA] / zoom**2  # the first region is the floor
            scores = areas / (areas + self.min_area)
            found = Detections(centers[1:], np.full(len(areas), zoom * self.crop_side), scores)
            found = found[np.argsort(-scores)]
            results.append(found[found.scores >= min_score])
        return results
