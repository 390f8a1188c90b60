"""The median of images, from which every background is made."""

from __future__ import annotations

import numpy as np

from registry.type_aliases import Array

_HIDDEN = np.int16(256)  # sorts after every colour


def median_image(images: Array) -> Array:
    """Return the median of each value; between two, their mean, rounded down.

    Shapes:
        (T, ...) uint8 -> (...) uint8
    """
    # a radix sort is faster than `np.median`
    ordered = np.sort(images.reshape(len(images), -1).T.copy(), kind="stable")
    total = ordered[:, (len(images) - 1) // 2].astype(np.uint16) + ordered[:, len(images) // 2]
    return np.asarray(total // 2, np.uint8).reshape(images.shape[1:])


def masked_median_image(images: Array, is_visible: Array) -> Array:
    """Return the median of the visible values; between two, the lower. It is 0 without any.

    Shapes:
        (T, H, W, 3) from 0 to 255, (T, H, W) bool -> (H, W, 3) uint8
    """
    counts = is_visible.sum(axis=0)[..., None, None]
    values = np.where(is_visible[..., None], images, _HIDDEN)
    ordered = np.sort(np.moveaxis(values, 0, -1).copy(), axis=-1)
    median = np.take_along_axis(ordered, np.maximum(counts - 1, 0) // 2, axis=-1)
    return np.where(counts > 0, median, 0)[..., 0].astype(np.uint8)
