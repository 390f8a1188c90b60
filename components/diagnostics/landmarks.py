"""Measure without labels whether landmarks are useful; for ``metrics/health`` and the verdict.

Legend: N images, K landmarks. Coordinates are in [-1, 1].
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

import cv2
import numpy as np

from components.ops.image.isotropic import axis_scales
from registry.type_aliases import Array

MIN_RMS_MOTION = 0.02  # 1 % of the image: a landmark that moves less is dead
MIN_RMS_SEPARATION = 0.04  # 2 % of the image: landmarks that stay closer are duplicates
MASK_MARGIN = 0.03  # of the image's side, by which a landmark may lie beside a finder's mask
MOTION_MARGIN = 0.05  # the same beside the pixels that change, which lack what rests


class Foreground(NamedTuple):
    """The mask (H, W) bool of an image's subject, and how far a landmark may lie beside it."""

    mask: Array
    margin: float = MASK_MARGIN


class LandmarkHealth(NamedTuple):
    """The ways in which landmarks are useless.

    Attributes:
        dead: (K,) whether one hardly moves.
        duplicate: (K,) whether it always coincides with an earlier one.
        on_background: (N, K); false where the foreground is unknown.
        spread: the RMS motion of all, in percent of the image.
    """

    dead: Array
    duplicate: Array
    on_background: Array
    spread: float


def measure_landmarks(
    points: Array,
    foregrounds: Iterable[tuple[int, Foreground]] = (),
    clips: Iterable[Sequence[int]] = (),
    aspect: float = 1.0,
) -> LandmarkHealth:
    """Return which landmarks (N, K, 2) are dead, duplicates, or on the background.

    Args:
        foregrounds: the row and the foreground of each image for which it is known.
        clips: the rows of each. Motion counts within a clip, if any has several frames.
        aspect: the images' width over their height.
    """
    isotropic = points * np.array(axis_scales(aspect))
    groups = [isotropic[list(rows)] for rows in clips if len(rows) > 1] or [isotropic]
    motion = _rms_length(np.concatenate([group - group.mean(axis=0) for group in groups]))
    separation = _rms_length(isotropic[:, :, None] - isotropic[:, None])  # (K, K)
    duplicate = np.asarray(np.tril(separation < MIN_RMS_SEPARATION, -1).any(axis=1))
    on_background = np.zeros(points.shape[:2], bool)
    for row, foreground in foregrounds:
        on_background[row] = _is_on_background(points[row], foreground)
    spread = 100 * float(np.sqrt(np.mean(motion**2))) / 2  # the image is 2 wide
    return LandmarkHealth(motion < MIN_RMS_MOTION, duplicate, on_background, spread)


def _rms_length(offsets: Array) -> Array:
    """Return the root mean square length over the first axis."""
    return np.sqrt((offsets**2).sum(axis=-1).mean(axis=0))


def _is_on_background(points: Array, foreground: Foreground) -> Array:
    height, width = foreground.mask.shape
    radius = max(round(foreground.margin * max(height, width)), 1)
    disc = cv2.getStructuringElement(cv2.MORPH_ELLIPSE, (2 * radius + 1, 2 * radius + 1))
    dilated = cv2.dilate(foreground.mask.astype(np.uint8), disc)
    x, y = ((np.nan_to_num(points.T, nan=-1) + 1) / 2 * [[width], [height]]).astype(int)
    return dilated[y.clip(0, height - 1), x.clip(0, width - 1)] == 0
