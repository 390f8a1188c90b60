"""Tell the units of poses from their numbers, and convert them to pixels."""

from __future__ import annotations

from typing import Literal

import numpy as np

from components.ops.pixel_coordinates import to_pixel
from registry.findings import Finding
from registry.type_aliases import Array

Units = Literal["auto", "pixels", "fractions", "percent", "normalized", "world"]

# The values at the two edges of an image, for units that are relative to it.
EDGES = {"fractions": (0, 1), "percent": (0, 100), "normalized": (-1, 1)}
MAX_FRACTION = 4.0  # MediaPipe places the legs of a portrait far below the image
MAX_NEGATIVE_SHARE = 0.25  # of the x or of the y; with more, the origin is not a corner
MIN_INSIDE_SHARE = 0.3  # of the points, if they are fractions


def guess_units(xy: Array) -> Units:
    """Return "pixels", "fractions", or "world" for poses (N, K, 2) with no place in an image.

    Missing points are NaN. Metres around the hips cannot be told from coordinates in [-1, 1], so
    both count as "world".
    """
    points = xy[np.isfinite(xy).all(axis=-1)]
    if not len(points):
        return "pixels"
    if (points < 0).mean(axis=0).max() > MAX_NEGATIVE_SHARE:
        return "world"
    is_small = np.percentile(np.abs(points), 95) <= MAX_FRACTION
    if not is_small or (points == points.round()).all():
        return "pixels"
    return "fractions" if (points <= 1).all(axis=-1).mean() >= MIN_INSIDE_SHARE else "world"


def convert_to_pixels(xy: Array, units: Array, sizes: Array, y_up: bool) -> Array:
    """Return poses in pixels from the top left corner; those of the "world" keep their scale.

    Args:
        xy: (N, K, 2).
        units: (N,) the name of those of each pose.
        sizes: (N, 2) width and height of their images.
        y_up: their y grows upwards.
    """
    xy = xy.copy()
    for name, (low, high) in EDGES.items():
        rows = units == name
        normalized = 2 * (xy[rows] - low) / (high - low) - 1
        xy[rows] = to_pixel(normalized, sizes[rows, None])
    if y_up:
        xy[..., 1] = sizes[:, 1:] - 1 - xy[..., 1]
    return xy


def describe_guess(units: Array, sizes: Array, *, needs_places: bool) -> list[str]:
    """Return lines for the user on guessed units (N,) other than pixels.

    Args:
        units, sizes: as for `convert_to_pixels`, with 0 for an unknown size.
        needs_places: the poses were meant to stay where they are in their images.
    """
    lines = []
    if "fractions" in units:
        lines.append("data.prior: the coordinates are read as fractions of the image")
        if not sizes[units == "fractions"].all():
            lines[0] += ". If its shape is not that of your frames, set data.prior.size"
    if "world" in units and needs_places:
        message = (
            "the coordinates of data.prior are neither pixels nor fractions from the top left "
            "corner. They are taken for world units, such as metres, so each pose gets a random "
            "size and place, as with data.prior.fit=box. If they span the image from -1 to 1, set "
            "data.prior.units=normalized."
        )
        lines.append(Finding("world_units", message))
    return lines
