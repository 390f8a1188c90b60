"""Give the poses of a prior their place in the model's images."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

import numpy as np

from components.data.poses.reframing import FrameGeometry, find_windows
from components.data.poses.units import convert_to_pixels
from components.ops.pixel_coordinates import from_pixel
from registry.type_aliases import Array

MAX_COORDINATE = 0.95  # a pose placed with fit="box" stays in [-MAX_COORDINATE, MAX_COORDINATE]
UNKNOWN_SIZE = (256, 256)  # of the images of fractions, if there are no training frames either


@dataclass(frozen=True)
class RandomBox:
    """Random sizes and positions for poses.

    Attributes:
        reference: the keypoints that ``height`` and ``center`` refer to.
        height, center, shift, seed: see ``datasets/poses``.
        aspect: width / height of the model's images.
    """

    reference: list[int]
    height: tuple[float, float]
    center: tuple[float, float]
    shift: float
    seed: int
    aspect: float

    def place(self, xy: Array) -> Array:
        """Return poses (N, K, 2) of any scale in normalized coordinates, float32."""
        rng = np.random.default_rng(self.seed)
        low, high = xy.min(axis=1, keepdims=True), xy.max(axis=1, keepdims=True)
        reference_xy = xy[:, self.reference]
        ref_low, ref_high = (
            reference_xy.min(axis=1, keepdims=True),
            reference_xy.max(axis=1, keepdims=True),
        )
        ref_length = (
            np.linalg.norm(ref_high - ref_low, axis=-1)
            if len(self.reference) == 2
            else (ref_high - ref_low)[..., 1]
        )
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
