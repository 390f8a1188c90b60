"""Tell the units of a prior's poses, and give them their place in the model's images."""

from dataclasses import dataclass
from functools import cached_property
from typing import Literal

import numpy as np

from components.data.poses.reframing import FrameGeometry, find_windows
from components.ops.pixel_coordinates import from_pixel, to_pixel
from registry.findings import Finding
from registry.type_aliases import Array

MAX_COORDINATE = 0.95  # a pose placed with fit="box" stays in [-MAX_COORDINATE, MAX_COORDINATE]
UNKNOWN_SIZE = (256, 256)  # of the images of fractions, if there are no training frames either
Units = Literal["auto", "pixels", "fractions", "percent", "normalized", "world"]

# The values at the two edges of an image, for units that are relative to it.
EDGES = {"fractions": (0, 1), "percent": (0, 100), "normalized": (-1, 1)}
MAX_FRACTION = 4.0  # MediaPipe places the legs of a portrait far below the image
MAX_NEGATIVE_SHARE = 0.25  # of the x or of the y; with more, the origin is not a corner
MIN_INSIDE_SHARE = 0.3  # of the points, if they are fractions


@dataclass(frozen=True)
class RandomBox:
    """Random sizes and positions for poses.

    Attributes:
        reference: the keypoints that ``height`` and ``center`` refer to.
        height, center, shift, seed: see ``datasets/poses``.
        aspect: width / height of the model's images.
        is_square: ``height`` refers to the longer side of a pose's box.
    """

    reference: list[int]
    height: tuple[float, float]
    center: tuple[float, float]
    shift: float
    seed: int
    aspect: float
    is_square: bool = False

    def place(self, xy: Array) -> Array:
        """Return poses (N, K, 2) of any scale in normalized coordinates, float32."""
        rng = np.random.default_rng(self.seed)
        low, high = xy.min(axis=1, keepdims=True), xy.max(axis=1, keepdims=True)
        reference_xy = xy[:, self.reference]
        ref_low = reference_xy.min(axis=1, keepdims=True)
        ref_high = reference_xy.max(axis=1, keepdims=True)
        ref_length = (
            np.linalg.norm(ref_high - ref_low, axis=-1)
            if len(self.reference) == 2
            else (ref_high - ref_low)[..., 1]
        )
        if self.is_square:
            ref_length = (ref_high - ref_low).max(axis=-1)
        target_length = 2 * rng.uniform(*self.height, (len(xy), 1))
        sides = np.array((self.aspect, 1), xy.dtype)  # of the image, in units of its height
        extent = (high - low) / sides
        max_scale = 2 * MAX_COORDINATE / np.maximum(extent.max(axis=-1), 1e-6)
        scale = np.minimum(target_length / np.maximum(ref_length, 1e-6), max_scale)[..., None]
        placed = scale * (xy - (ref_low + ref_high) / 2) / sides + np.array(self.center)
        placed += rng.uniform(-self.shift, self.shift, (len(xy), 1, 2))
        # push poses that extend beyond the image back inside
        low, high = placed.min(axis=1, keepdims=True), placed.max(axis=1, keepdims=True)
        placed += np.maximum(-MAX_COORDINATE - low, 0) - np.maximum(high - MAX_COORDINATE, 0)
        return placed.astype(np.float32)


@dataclass(frozen=True, eq=False)
class Placement:
    """Poses as their files have them, and what decides their place.

    Attributes:
        xy: (N, K, 2), complete.
        units: (N,) the name of those of each pose.
        sizes: (N, 2) width and height of their images; 0 stands for those of ``frames``.
        y_up: their y grows upwards.
        box: places them at random; if None, they keep their places in their images.
        frames: the training frames, like which these images are padded and cropped.
    """

    xy: Array
    units: Array
    sizes: Array
    y_up: bool = False
    box: RandomBox | None = None
    frames: FrameGeometry | None = None

    @property
    def keeps_places(self) -> bool:
        """Whether the poses lie where they did in their images."""
        return self.box is None

    @cached_property
    def poses(self) -> Array:
        """The poses (N, K, 2) in normalized coordinates, float32."""
        if self.box is not None:
            return self.box.place(self.pixels)
        corners, sizes = np.split(self._windows[:, None], 2, axis=-1)
        xy = self.pixels - corners.astype(self.pixels.dtype)
        return np.asarray(from_pixel(xy, sizes), np.float32)

    @property
    def is_reframed(self) -> bool:
        """Whether the image of any pose is padded or cropped."""
        return self.keeps_places and not np.array_equal(self._windows[:, 2:], self._sizes)

    @property
    def stretch(self) -> float:
        """How much broader a typical pose becomes than a subject of the training frames."""
        if self.frames is None:
            return 1.0
        aspects = self._windows[:, 2] / self._windows[:, 3]
        return self.frames.shown_aspect / float(np.median(aspects))

    @cached_property
    def _sizes(self) -> Array:
        default = UNKNOWN_SIZE if self.frames is None else self.frames.size
        return np.where(self.sizes > 0, self.sizes, default)

    @cached_property
    def pixels(self) -> Array:
        """The poses (N, K, 2) in the pixels of their own images."""
        return convert_to_pixels(self.xy, self.units, self._sizes, self.y_up)

    @cached_property
    def _windows(self) -> Array:
        if self.frames is None:
            return np.hstack((np.zeros_like(self._sizes), self._sizes))
        return find_windows(self.pixels, self._sizes, self.frames)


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
