"""Fit an image of any size into the image a model sees, and map points both ways."""

import cv2
import numpy as np

from components.data.media.grayscale import squeeze_gray
from components.ops.pixel_coordinates import from_pixel
from registry.framing import FIT_MODES
from registry.image_size import ImageSize, as_pair, aspect_of
from registry.type_aliases import Array

DEFAULT_CROP_SCALE = (
    1.25  # default side of the square crop around a subject, relative to its length
)

Crop = tuple[int, int, int, int]
Slices = tuple[slice, slice]  # rows and columns


def check_crop(crop: Crop | None, size: tuple[int, int], place: str) -> None:
    """Refuse a user's crop that does not lie inside the image.

    Args:
        crop: (left, top, width, height) in original pixels; None passes.
        size: (width, height) of the image.
        place: name of the setting, for the error message.

    Raises:
        ValueError: the crop is not a rectangle, or extends beyond the image.
    """
    if crop is None:
        return
    if len(crop) != 4 or min(crop[2:]) < 1:
        raise ValueError(
            f"{place}={crop} must be (left, top, width, height), width and height over 0."
        )
    left, top, w, h = crop
    if left < 0 or top < 0 or left + w > size[0] or top + h > size[1]:
        raise ValueError(
            f"{place}={crop} (left, top, width, height) extends beyond an image of {size[0]} x "
            f"{size[1]} pixels. Keep it inside, or leave it out."
        )


def overlaps_image(crop: Crop, size: tuple[int, int]) -> bool:
    """Return whether a crop has a pixel of an image of (width, height), as `fit_image` needs."""
    left, top, width, height = crop
    return max(left, 0) < min(left + width, size[0]) and max(top, 0) < min(top + height, size[1])


def overlap_slices(window: Crop, image: Array) -> tuple[Slices, Slices]:
    """Return what a window and an image share, in the image and in the window; it may be empty."""
    left, top, width, height = window
    outer, inner = [], []
    for start, length, limit in ((top, height, image.shape[0]), (left, width, image.shape[1])):
        first = max(start, 0)
        last = max(min(start + length, limit), first)
        outer.append(slice(first, last))
        inner.append(slice(first - start, last - start))
    return (outer[0], outer[1]), (inner[0], inner[1])


def cut_window(image: Array, window: Crop, size: ImageSize) -> Array:
    """Return a window of an image at this size, with the edge repeated beyond the image."""
    return fit_image(image, size, crop=window, border=cv2.BORDER_REPLICATE)[0]


def fit_image(
    image: Array,
    image_size: ImageSize,
    fit: str = "stretch",
    crop: Crop | None = None,
    border: int = cv2.BORDER_CONSTANT,
    *,
    bilinear: bool = False,
) -> tuple[Array, Array]:
    """Cut, pad and resize an image to the size of a model.

    Shapes: image (H, W) or (H, W, 3); returns (h, w[, 3]) and an affine (2, 3).

    Args:
        image: the original, uint8.
        image_size: side of the result in pixels, or (h, w).
        fit: "stretch" both axes, "pad" the short one with black, or "crop" to the center of the
            long one.
        crop: (left, top, width, height) in original pixels, cut out first; "pad" widens it.
        border: OpenCV's border mode for pixels outside the image; black by default.
        bilinear: shrink as :func:`resize_by_halving` does, instead of averaging by area.

    Returns:
        The resized image, and the affine from original pixels to normalized coordinates.
    """
    height, width = image.shape[:2]
    new_height, new_width = as_pair(image_size)
    left, top, w, h = source_window((width, height), fit, crop, aspect_of(image_size))
    right, bottom = left + w, top + h
    region = image[max(top, 0) : max(bottom, 0), max(left, 0) : max(right, 0)]
    if region.size == 0:
        raise ValueError(
            f"crop={crop} lies outside the image of {width} x {height} pixels. Move it."
        )
    if region.shape[:2] != (h, w):
        above, below = max(-top, 0), max(bottom - height, 0)
        before, after = max(-left, 0), max(right - width, 0)
        region = cv2.copyMakeBorder(region, above, below, before, after, border)
    affine = fit_affine((width, height), fit, crop, aspect_of(image_size))
    if bilinear:
        return resize_by_halving(region, new_width, new_height), affine
    # each axis separately: averaged when shrinking, interpolated when enlarging
    while w >= 8 * new_width and h >= 8 * new_height and not (w % 2 or h % 2):
        w, h = w // 2, h // 2  # 4 times as fast, nearly equal
        region = cv2.resize(region, (w, h), interpolation=cv2.INTER_AREA)
    reduced_size = min(w, new_width), min(h, new_height)
    is_slow = (w % reduced_size[0] or h % reduced_size[1]) and region.shape[2:] == (3,)
    if is_slow and region.dtype == np.uint8 and (gray := squeeze_gray(region)).ndim == 2:
        resized = cv2.merge([cv2.resize(gray, reduced_size, interpolation=cv2.INTER_AREA)] * 3)
    else:
        resized = cv2.resize(region, reduced_size, interpolation=cv2.INTER_AREA)
    resized = cv2.resize(resized, (new_width, new_height), interpolation=cv2.INTER_LINEAR)
    return resized, affine


def fit_affine(
    size: tuple[int, int], fit: str = "stretch", crop: Crop | None = None, aspect: float = 1.0
) -> Array:
    """Return the affine of `fit_image` for an original of `size` (width, height)."""
    left, top, w, h = source_window(size, fit, crop, aspect)
    return np.array([[2 / w, 0, from_pixel(-left, w)], [0, 2 / h, from_pixel(-top, h)]])


def fit_size(
    size: tuple[int, int], fit: str = "stretch", crop: Crop | None = None, aspect: float = 1.0
) -> Array:
    """Return width and height (2,) float32, in original pixels, of what `fit_image` shows.

    Args:
        size: (width, height) of the original.
        fit, crop: as in `fit_image`.
        aspect: width / height of its result.
    """
    return np.array(source_window(size, fit, crop, aspect)[2:], np.float32)


def to_normalized(xy: Array, affine: Array) -> Array:
    """Map points from original pixels, centres at integers, to normalized coordinates.

    Shapes: xy (..., 2), affine (2, 3); returns float32 (..., 2).
    """
    return (np.asarray(xy, np.float64) @ affine[:, :2].T + affine[:, 2]).astype(np.float32)


def to_pixels(xy: Array, affine: Array) -> Array:
    """Map points from normalized coordinates to original pixels; inverts `to_normalized`.

    Shapes: xy (..., 2), affine (2, 3); returns float32 (..., 2).
    """
    inverse = np.linalg.inv(affine[:, :2])
    return ((np.asarray(xy, np.float64) - affine[:, 2]) @ inverse.T).astype(np.float32)


def source_window(size: tuple[int, int], fit: str, crop: Crop | None, aspect: float = 1.0) -> Crop:
    """Return the rectangle (left, top, width, height) that `fit_image` resizes.

    Args:
        size: (width, height) of the original.
        fit, crop: as in `fit_image`.
        aspect: width / height of its result.
    """
    left, top, w, h = crop or (0, 0, *size)
    if fit == "stretch":
        return left, top, w, h
    if fit not in FIT_MODES:
        raise ValueError(f"fit={fit!r} must be one of {', '.join(FIT_MODES)}.")
    choose = max if fit == "pad" else min
    width = choose(w, max(round(h * aspect), 1))
    height = choose(h, max(round(w / aspect), 1))
    return left + (w - width) // 2, top + (h - height) // 2, width, height


def resize_by_halving(image: Array, width: int, height: int) -> Array:
    """Resize an image (H, W, 3); a large reduction averages its pixels, far faster than by area."""
    while image.shape[1] >= 2 * width and image.shape[0] >= 2 * height:
        half = image.shape[1] // 2, image.shape[0] // 2
        image = cv2.resize(image, half, interpolation=cv2.INTER_LINEAR)
    return cv2.resize(image, (width, height), interpolation=cv2.INTER_LINEAR)
