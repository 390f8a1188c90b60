"""Boxes, the squares that follow them, and masks within windows.

A box or a window is (left, top, width, height); see :mod:`registry.subjects`.
"""

from collections.abc import Sequence

import cv2
import numpy as np

from components.data.media.resize import Crop
from registry.subjects import Box, Mask
from registry.type_aliases import Array

CENTER_SECONDS = 0.15  # standard deviation of the smoothing of a crop's path
SIDE_SECONDS = 0.6  # and of its side, which follows a zoom but not a stride
MAX_LAG = 1 / 16  # of its side, by which a crop may stay behind its subject
MIN_FIT = 1.05  # a crop is at least so many times as long as the subject, if crop_scale allows
MIN_VISIBLE = 0.4  # of its length in nearby frames; a shorter subject is mostly hidden
MIN_PART_AREA = 0.03  # of a mask's largest part; smaller ones are specks
MIN_SIDE = 16.0  # pixels


def box_centers(boxes: Array | Sequence[float]) -> Array:
    """Return the centres (..., 2) of boxes (..., 4)."""
    boxes = np.asarray(boxes, np.float64)
    return np.asarray(boxes[..., :2] + boxes[..., 2:] / 2)


def boxes_around(centers: Array, sizes: Array) -> Array:
    """Return boxes (..., 4) from centres (..., 2) and sizes, (..., 2) or (..., 1) for squares."""
    sizes = np.broadcast_to(sizes, np.shape(centers))
    return np.concatenate((centers - sizes / 2, sizes), axis=-1)


def share_inside(box: Sequence[float], other: Sequence[float]) -> float:
    """Return the share of a box's area that lies within another."""
    starts = np.maximum(box[:2], other[:2])
    ends = np.minimum(np.add(box[:2], box[2:]), np.add(other[:2], other[2:]))
    return float(np.prod((ends - starts).clip(0)) / max(box[2] * box[3], 1e-9))


def window_around(center: Sequence[float], size: Sequence[float]) -> Crop:
    """Return the window of whole pixels with this centre (x, y) and size (width, height)."""
    width, height = round(size[0]), round(size[1])
    return round(center[0] - width / 2), round(center[1] - height / 2), width, height


def detection_window(center: Sequence[float], side: float) -> Crop:
    """Return the window of a detector's square, whose centre counts pixel centres as integers."""
    side = max(round(side), 2)
    return window_around((center[0] + 0.5, center[1] + 0.5), (side, side))


def interpolate_boxes(boxes: Array) -> Array:
    """Return boxes (T, 4) in which those that are NaN lie between their neighbours."""
    known = np.flatnonzero(np.isfinite(boxes).all(axis=1))
    frames = np.arange(len(boxes))
    return np.stack([np.interp(frames, known, column) for column in boxes[known].T], axis=1)


def follow_boxes(boxes: Array, fps: float, crop_scale: float) -> Array:
    """Return squares (T, 4) that follow boxes (T, 4) smoothly, also in their size."""
    boxes = interpolate_boxes(boxes)
    centers, lengths = box_centers(boxes), boxes[:, 2:].max(axis=1, keepdims=True).clip(1)
    # a sliver of a subject that enters would shrink the crops of the frames around it
    longest = cv2.dilate(lengths, np.ones((2 * round(SIDE_SECONDS * fps) + 1, 1)))
    lengths = np.where(lengths < MIN_VISIBLE * longest, longest, lengths)
    sides = crop_scale * np.exp(smooth(np.log(lengths), SIDE_SECONDS * fps))
    needed = min(MIN_FIT, crop_scale) * smooth(lengths, CENTER_SECONDS * fps)
    sides = np.maximum(sides, needed).clip(MIN_SIDE)
    lags = smooth(centers, CENTER_SECONDS * fps) - centers
    return boxes_around(centers + lags.clip(-MAX_LAG * sides, MAX_LAG * sides), sides)


def enclose_boxes(crops: Array, boxes: Array, fps: float) -> Array:
    """Return squares (T, 4) that have grown smoothly wherever their boxes reached beyond them."""
    boxes = interpolate_boxes(boxes)
    centers = box_centers(crops)
    needed = (boxes[:, 2:] + 2 * np.abs(box_centers(boxes) - centers)).max(axis=1, keepdims=True)
    nearby = cv2.dilate(needed, np.ones((2 * round(CENTER_SECONDS * fps) + 1, 1)))
    sides = np.maximum(smooth(nearby, CENTER_SECONDS * fps), needed)
    return boxes_around(centers, np.maximum(crops[:, 2:], sides))


def smooth(values: Array, sigma: float) -> Array:
    """Return values (T, N) after a Gaussian filter over time, of `sigma` frames."""
    if sigma <= 0:
        return values
    kernel = cv2.getGaussianKernel(2 * round(4 * sigma) + 1, sigma)
    return cv2.sepFilter2D(values, -1, np.ones(1), kernel, borderType=cv2.BORDER_REPLICATE)


def window_affine(window: Sequence[float], size: Sequence[int]) -> Array:
    """Return the map (3, 3) from the pixels of an image that shows a window to those of the frame.

    The image has this (width, height), and the centres of pixels are at integers.
    """
    scale_x, scale_y = window[2] / size[0], window[3] / size[1]
    left, top = window[0] + (scale_x - 1) / 2, window[1] + (scale_y - 1) / 2
    return np.array([[scale_x, 0, left], [0, scale_y, top], [0, 0, 1]])


def step_between_windows(
    step: Array, first: Sequence[float], second: Sequence[float], size: Sequence[int]
) -> Array:
    """Return a homography (3, 3) of two frames as one of their windows, at this (width, height)."""
    return np.linalg.solve(window_affine(second, size), step @ window_affine(first, size))


def inside_frame(window: Sequence[float], frame_size: Sequence[int], size: Sequence[int]) -> Array:
    """Return which pixels (h, w) of a window lie in its frame; both sizes are (width, height)."""
    x, y = (window[i] + window[i + 2] * (np.arange(size[i]) + 0.5) / size[i] for i in (0, 1))
    return np.outer((y >= 0) & (y <= frame_size[1]), (x >= 0) & (x <= frame_size[0]))


def move_window(
    values: Array, window: Sequence[float], target: Sequence[float], size: Sequence[int]
) -> Array:
    """Return a map (h, w) float32 of one window as it lies in another of `size`; 0 elsewhere."""
    affine = np.linalg.solve(window_affine(window, values.shape[::-1]), window_affine(target, size))
    flags = cv2.INTER_LINEAR | cv2.WARP_INVERSE_MAP
    return cv2.warpAffine(values.astype(np.float32), affine[:2], tuple(size), flags=flags)


def draw_mask(mask: Mask, window: Sequence[float], size: Sequence[int]) -> Array:
    """Return the pixels (h, w) bool of a mask within a window, at this (width, height)."""
    return np.asarray(move_window(mask.pixels, mask.window, window, size) >= 0.5)


def remove_specks(pixels: Array, min_share: float = MIN_PART_AREA) -> Array:
    """Return a mask (h, w) bool without the parts that are far smaller than its largest."""
    _, parts, statistics, _ = cv2.connectedComponentsWithStats(pixels.astype(np.uint8))
    areas = statistics[:, cv2.CC_STAT_AREA]
    return np.asarray(pixels & (areas[parts.astype(int)] >= min_share * areas[1:].max(initial=0)))


def mask_box(pixels: Array, window: Sequence[float]) -> Box | None:
    """Return the box around the pixels (h, w) bool of a window; None if there are none."""
    left, top, width, height = cv2.boundingRect(pixels.astype(np.uint8))
    if not width:
        return None
    scale_x, scale_y = window[2] / pixels.shape[1], window[3] / pixels.shape[0]
    return window[0] + scale_x * left, window[1] + scale_y * top, scale_x * width, scale_y * height
