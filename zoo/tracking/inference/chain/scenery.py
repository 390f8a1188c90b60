"""Tell objects from animals by frames in which all the animals are somewhere else.

A detector that is given a number of animals settles on a pellet or a shelter while one is away.
Such an object looks the same while all animals are seen elsewhere. A sleeping animal does not.
"""

from collections.abc import Sequence
from dataclasses import dataclass

import cv2
import numpy as np

from registry.instances import Detections
from registry.type_aliases import Array
from zoo.tracking.inference.chain.estimates import Estimates

PATCH_SIDE, PATCH_CELLS = 0.4, 12  # what is compared: in sides of a crop, and its resolution
MIN_CELL_PIXELS = 4  # along a side of a cell; more would cost time and remove little noise
NOISE_FACTOR = 2.0  # a smaller multiple of the typical difference is no change
MIN_CHANGED_FRAMES = 2  # that must show something else at a place, for its instance to have moved


@dataclass(frozen=True, eq=False)
class Scenery:
    """Frames of a recording that show all its animals.

    Attributes:
        frames: each an image (H, W, C) uint8, and the middles (N, 2) of its animals in pixels.
        tolerance: the grey levels by which a place may differ and still look the same.
    """

    frames: Sequence[tuple[Array, Array]]
    tolerance: float

    @classmethod
    def from_samples(
        cls, images: Sequence[Array], found: Sequence[Estimates], count: int, tolerance: float
    ) -> Scenery:
        """Keep those images in which ``count`` instances were found that are not always there."""
        frames, sides = [], np.concatenate([each.sides for each in found])
        if len(sides) and len(images) > 1:
            noise = _noise(images[0], images[1], float(np.median(sides)))
            tolerance = max(tolerance, NOISE_FACTOR * noise)
        for image, instances in zip(images, found, strict=True):
            middles = np.median(instances.xy, axis=1)
            changes = (
                sum(_difference(image, other, middle, side) > tolerance for other in images)
                for middle, side in zip(middles, instances.sides)
            )
            if len(middles) == count and min(changes) >= MIN_CHANGED_FRAMES:
                frames.append((image, middles))
        return cls(frames, tolerance)

    def remove_from(self, detections: Detections, image: Array) -> Detections:
        """Return those detections in an image that are not part of the scenery."""
        crops = zip(detections.centers, detections.sides)
        return detections[np.array([not self._shows(image, *crop) for crop in crops], bool)]

    def _shows(self, image: Array, center: Array, side: float) -> bool:
        return any(
            np.abs(animals - center).max(axis=1).min() > PATCH_SIDE * side / 2
            and _difference(image, other, center, side) <= self.tolerance
            for other, animals in self.frames
        )


def _noise(image: Array, other: Array, side: float) -> float:
    """Return the difference of two images at a typical place, where no animal is."""
    shares = np.linspace(0.1, 0.9, 5)
    places = np.stack(np.meshgrid(shares, shares), axis=-1).reshape(-1, 2) * image.shape[1::-1]
    return float(np.median([_difference(image, other, place, side) for place in places]))


def _difference(image: Array, other: Array, center: Array, side: float) -> float:
    """Return the largest difference of two images around a place, without noise and flicker."""
    if image.shape != other.shape:
        return np.inf
    center = center.clip(0, np.array(image.shape[1::-1]) - 1)
    left, top = np.rint(center - PATCH_SIDE * side / 2).clip(0).astype(int).tolist()
    right, bottom = np.rint(center + PATCH_SIDE * side / 2 + 1).astype(int).tolist()
    step = max(int(PATCH_SIDE * side / (MIN_CELL_PIXELS * PATCH_CELLS)), 1)
    window = np.s_[top:bottom:step, left:right:step]
    change = cv2.subtract(image[window], other[window], dtype=cv2.CV_32F)
    cells = cv2.resize(change, (PATCH_CELLS, PATCH_CELLS), interpolation=cv2.INTER_AREA)
    return float(np.abs(cells - cells.mean()).max())
