"""The static background of a clip: the median of its frames, aligned for camera motion."""

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import NamedTuple

import cv2
import numpy as np

from registry.type_aliases import Array

NUM_SAMPLES = 24  # frames whose median is the background
MAX_SIDE = 1024  # pixels of the background image; anything beyond is cut off
NOISE_LEVEL = 10  # grey levels by which noise and compression change a colour
MIN_VISIBLE_FRACTION = 0.65  # of the frames, in which a background pixel must be unoccluded
MIN_AREA_FRACTION = 0.05  # of the background; a smaller static region belongs to a subject
UNOBSERVED = np.iinfo(np.int16).max  # marks a pixel outside every frame
_HIDDEN = np.int16(256)  # sorts after every colour


class Background(NamedTuple):
    """An image of the static background, and its position.

    Attributes:
        image: (h, w, 3) uint8.
        observed: (h, w) uint8, 1 where a frame shows it.
        left, top: corner of the image, in the units of the windows.
        pixel_size: size of a pixel in these units.
    """

    image: Array
    observed: Array
    left: float
    top: float
    pixel_size: float

    def behind(self, frame: Array, window: Array) -> Array:
        """Return the background (S, S, 3) uint8 of a frame; the frame's own pixels if unknown."""
        size = frame.shape[1::-1]
        affine = self._frame_to_background(size, window)
        flags = cv2.INTER_LINEAR | cv2.WARP_INVERSE_MAP
        border = cv2.BORDER_REPLICATE
        background = cv2.warpAffine(self.image, affine, size, flags=flags, borderMode=border)
        flags = cv2.INTER_NEAREST | cv2.WARP_INVERSE_MAP
        known = cv2.warpAffine(self.observed, affine, size, flags=flags)
        return np.where(known[..., None] > 0, background, frame)

    def _frame_to_background(self, size: tuple[int, ...], window: Array) -> Array:
        """Return the affine (2, 3) from pixels of a frame to those of the background."""
        scale = window[2:] / np.array(size) / self.pixel_size
        start = (window[:2] - (self.left, self.top)) / self.pixel_size
        return np.column_stack((np.diag(scale), start + scale / 2 - 0.5))


def estimate_clip_background(read: Callable[[int], Array], windows: Array) -> Background:
    """Estimate the background of a clip.

    Args:
        read: returns frame t (S, S, 3) uint8.
        windows: (T, 4) left, top, width and height of what each frame shows, in any unit.
    """
    sampled = np.unique(np.linspace(0, len(windows) - 1, NUM_SAMPLES).round().astype(int))
    frames = [read(t) for t in sampled.tolist()]
    pixel_size = float(np.median(windows[:, 2])) / frames[0].shape[1]
    low, high = windows[:, :2].min(axis=0), (windows[:, :2] + windows[:, 2:]).max(axis=0)
    width, height = np.ceil((high - low) / pixel_size - 1e-6).astype(int).clip(1, MAX_SIDE).tolist()
    background = Background(
        np.empty((0, 0, 3), np.uint8),
        np.empty((0, 0), np.uint8),
        float(low[0]),
        float(low[1]),
        pixel_size,
    )
    aligned = np.full((len(frames), height, width, 3), UNOBSERVED, np.int16)
    for target, frame, window in zip(aligned, frames, windows[sampled]):
        affine = background._frame_to_background(frame.shape[1::-1], window)
        cv2.warpAffine(
            frame.astype(np.int16), affine, (width, height), dst=target, flags=cv2.INTER_LINEAR,
            borderMode=cv2.BORDER_CONSTANT, borderValue=(UNOBSERVED,) * 3,
        )  # fmt: skip
    aligned[aligned > 255] = UNOBSERVED  # includes pixels interpolated with the border
    is_observed = aligned[..., 0] < UNOBSERVED
    observed = np.asarray(is_observed.any(axis=0), np.uint8)
    image = masked_median_image(aligned, is_observed)
    return background._replace(
        image=inpaint_foreground(image, aligned, observed), observed=observed
    )


def inpaint_foreground(image: Array, frames: Array, observed: Array | None = None) -> Array:
    """Inpaint pixels that vary, and small static regions among them, such as a resting body.

    The median alone is not enough: a subject that sways on the spot is part of it.

    Args:
        image: median of the frames.
        frames: UNOBSERVED where a frame does not cover a pixel.
        observed: the pixels that any frame covers; None for everywhere.

    Shapes: (h, w, 3) uint8, (T, h, w, 3), (h, w) uint8 -> (h, w, 3) uint8
    """
    num_agreeing = sum(
        np.abs(frame.astype(np.int16) - image).max(axis=-1) < NOISE_LEVEL for frame in frames
    )
    num_observed = sum((frame[..., 0] != UNOBSERVED).astype(int) for frame in frames)
    static = (num_agreeing > MIN_VISIBLE_FRACTION * np.maximum(num_observed, 1)).astype(np.uint8)
    known = cv2.morphologyEx(static, cv2.MORPH_OPEN, np.ones((3, 3), np.uint8))
    observed = np.ones_like(known) if observed is None else observed
    _, labels, stats, _ = cv2.connectedComponentsWithStats(known, connectivity=4)
    large = stats[:, cv2.CC_STAT_AREA] > MIN_AREA_FRACTION * observed.sum()
    large[0] = False  # the label of the varying pixels
    hidden = (~large[np.asarray(labels)] & (observed > 0)).astype(np.uint8)
    return cv2.inpaint(image, hidden, 3, cv2.INPAINT_TELEA) if large.any() else image


def camera_path(frames: Sequence[Array]) -> Array:
    """Return how far the background has moved since the first frame, (T, 2) in pixels.

    This is the dominant translation: Lucas-Kanade on the whole image, with robust weights that
    discount pixels with a large residual.

    Shapes: T frames (H, W, 3) uint8 -> (T, 2)
    """
    grey = [
        cv2.GaussianBlur(cv2.cvtColor(f, cv2.COLOR_RGB2GRAY).astype(np.float32), (0, 0), 1.0)
        for f in frames
    ]
    path, step = [np.zeros(2)], np.zeros(2)
    for before, after in pairwise(grey):
        step = _estimate_shift(before, after, step)
        path.append(path[-1] + step)
    return np.stack(path)


def _estimate_shift(before: Array, after: Array, initial: Array) -> Array:
    """Return d such that after(x + d) is before(x) for most x."""
    gradient = np.stack([cv2.Sobel(before, cv2.CV_32F, a, 1 - a, ksize=3) / 8 for a in (1, 0)])
    shift = initial
    for _ in range(12):
        affine = np.array([[1, 0, shift[0]], [0, 1, shift[1]]])
        flags = cv2.INTER_LINEAR | cv2.WARP_INVERSE_MAP
        warped = cv2.warpAffine(
            after, affine, after.shape[::-1], flags=flags, borderMode=cv2.BORDER_REPLICATE
        )
        residual = warped - before
        scale = max(2 * float(np.median(np.abs(residual))), 2.0)
        weight = 1 / (1 + (residual / scale) ** 2) ** 2
        weighted = (gradient * weight).reshape(2, -1)
        matrix = weighted @ gradient.reshape(2, -1).T + np.eye(2)
        update = np.linalg.solve(matrix, -weighted @ residual.ravel())
        shift = shift + update
        if np.abs(update).max() < 0.01:
            break
    return np.asarray(shift)


def median_image(images: Array) -> Array:
    """Return the median of each value; between two, their mean, rounded down.

    Shapes:
        (T, ...) uint8 -> (...) uint8
    """
    images = np.ascontiguousarray(images)
    lower = _select(images, (len(images) - 1) // 2)
    upper = lower if len(images) % 2 else _select(images, len(images) // 2)
    return np.asarray(lower + (upper - lower) // 2, np.uint8)


def _select(images: Array, rank: int) -> Array:
    """Return ``np.sort(images, axis=0)[rank]`` of uint8; a bisection is several times faster."""
    value = np.zeros(images.shape[1:], np.uint8)
    count_type = np.min_scalar_type(len(images))
    for bit in (128, 64, 32, 16, 8, 4, 2, 1):
        num_below = (images < value + bit).view(np.uint8).sum(axis=0, dtype=count_type)
        value += (num_below <= rank) * np.uint8(bit)
    return value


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
