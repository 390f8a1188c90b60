"""Check that a dataset's values have the ranges that the loader assumes."""

from typing import Any

import numpy as np

from registry.data.loader import IMAGE_KEYS, evenly_spaced, sample_fixed
from registry.errors import ConfigError
from registry.findings import Finding

NUM_ITEMS = 8  # one image may be dark by chance
MAX_NORMALIZED = 4.0  # normalized images and coordinates stay below it, those in pixels do not
MAX_PIXEL_VALUE = 2 * 255  # resampled floats overshoot 255


def check_images(dataset: Any, split: str) -> None:
    """Check that the images of ``data.SPLIT`` run from 0 to 255, whatever their type.

    Raises:
        ConfigError: they are normalized, or have more than eight bits.
    """
    if not hasattr(dataset, "sample"):
        return
    peaks: dict[str, float] = {}
    for index in evenly_spaced(len(dataset), NUM_ITEMS):
        item = sample_fixed(dataset, index)
        for key in filter(item.__contains__, IMAGE_KEYS):
            image = np.asarray(item[key])
            if image.dtype != np.uint8:
                peaks[key] = max(peaks.get(key, 0.0), float(np.abs(image).max()))
        if not peaks:
            return
    for key, peak in peaks.items():
        if 0 < peak <= MAX_NORMALIZED or peak > MAX_PIXEL_VALUE:
            raise ConfigError(
                f"data.{split}: the largest value of the images in '{key}' is {peak:.5g}, but the "
                "loader takes 255 for white. Let the dataset return uint8 images from 0 to 255."
            )


def describe_pixel_keypoints(dataset: Any, split: str) -> list[str]:
    """Return a warning if the keypoints of ``data.SPLIT`` seem to be in pixels."""
    poses = [dataset.keypoints(index) for index in evenly_spaced(len(dataset), NUM_ITEMS)]
    values = [abs(float(value)) for pose in poses if pose is not None for value in np.ravel(pose)]
    if not values or not np.median(values) > MAX_NORMALIZED:
        return []
    message = (
        "data.{split}: its keypoints reach {largest:.4g}, but an image spans -1 to 1. If they are "
        "in pixels, convert them with (2 * x + 1) / size - 1."
    )
    return [Finding("keypoints_in_pixels", message, split=split, largest=max(values))]
