"""Show a detector the empty arena, and calibrate the score from which an animal is present."""

from collections.abc import Iterable, Sequence

import numpy as np

from components.data.motion.background import NOISE_LEVEL, masked_median_image
from registry.protocols import InstanceDetector
from registry.type_aliases import Array

MAX_FRAMES = 12  # that an empty arena is made of
MIN_STATIC_SHARE = 0.9  # of the pixels beside the animals, which must agree with it
# A lower score is never an animal, and a few frames cannot justify a higher limit than the second.
PRESENCE_RANGE = (0.15, 0.5)
ERROR_SHARE = 0.02  # of the scores on either side may be outliers


def erase_animals(frames: Sequence[tuple[Array, Array]]) -> Array | None:
    """Return the arena (H, W, 3) uint8 without its animals, from frames of one recording.

    Args:
        frames: images (H, W, 3) uint8, each with centre x, centre y and side (N, 3) of the crops
            of all its animals.

    Returns:
        None if the camera moves, or if an animal hides some place in all frames.
    """
    if len(frames) < 3 or len({image.shape for image, _ in frames}) > 1:
        return None
    images = np.stack([image for image, _ in frames]).astype(np.int16)
    is_free = np.ones(images.shape[:3], bool)
    for free, (_, crops) in zip(is_free, frames):
        for x, y, side in crops.tolist():
            left, right, top, bottom = (
                max(round(center + sign * side / 2), 0) for center in (x, y) for sign in (-1, 1)
            )
            free[top : bottom + 1, left : right + 1] = False
    if not (counts := is_free.sum(axis=0)).all():
        return None
    arena = masked_median_image(images, is_free)
    # A pixel that only one frame shows agrees with itself.
    is_same = (np.abs(images - arena).max(axis=-1) <= 2 * NOISE_LEVEL)[is_free & (counts > 2)]
    is_static = is_same.size > counts.size and is_same.mean() >= MIN_STATIC_SHARE
    return arena if is_static else None


def best_scores(detector: InstanceDetector, images: Iterable[Array], zoom: float = 1.0) -> Array:
    """Return the highest score (F,) of a detector in each of some images."""
    found = (detector.find_instances([image], 0.01, zoom)[0] for image in images)
    return np.array([each.scores.max(initial=0.01) for each in found])


def calibrate_presence(with_animal: Array, without: Array) -> float:
    """Return ``min_presence`` for the best scores (F,) of frames with and without an animal.

    It is the geometric mean of a low score of the first and a high one of the second. That lies
    nearer to the second, since the scores of animals fall in other recordings.
    """
    low, high = np.quantile(with_animal, ERROR_SHARE), np.quantile(without, 1 - ERROR_SHARE)
    return round(float(np.clip(np.sqrt(low * high), *PRESENCE_RANGE)), 2)
