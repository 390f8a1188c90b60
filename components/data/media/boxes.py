"""Boxes (left, top, width, height) in original pixels, as `RawClip.boxes` holds them."""

import numpy as np

from registry.type_aliases import Array


def to_squares(boxes: Array, scale: float = 1.0) -> Array:
    """Return concentric squares whose side is the longer side of each box times `scale`.

    Shapes: boxes (T, 4) -> (T, 4).
    """
    boxes = np.asarray(boxes, np.float64)
    side = scale * boxes[:, 2:].max(axis=1, keepdims=True)
    return np.hstack((boxes[:, :2] + (boxes[:, 2:] - side) / 2, side, side))


def squares_around(xy: Array, scale: float) -> Array:
    """Return squares around the keypoints of each frame; frames without keypoints get width 0.

    Shapes: xy (T, J, 2) -> (T, 4).

    Args:
        xy: NaN where missing.
        scale: side of the square, relative to the longer side of the keypoints' bounding box.
    """
    has_keypoints: Array = np.any(np.isfinite(xy), axis=(1, 2))
    low = np.where(np.isfinite(xy), xy, np.inf).min(axis=1)
    high = np.where(np.isfinite(xy), xy, -np.inf).max(axis=1)
    low, high = (np.where(has_keypoints[:, None], corner, 0) for corner in (low, high))
    return to_squares(np.hstack((low, high - low)), scale)
