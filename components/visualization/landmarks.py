"""Draw landmarks, limbs and names on an image."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import TYPE_CHECKING

import cv2
import numpy as np

from components.data.media.resize import Crop, overlap_slices
from components.ops.pixel_coordinates import to_pixel
from components.visualization.images import enlarge
from components.visualization.text import draw_text, text_width

if TYPE_CHECKING:  # preparing data needs no torch
    from torch import Tensor

UNSURE_SCORE = 0.3  # a point with a lower score is drawn as unsure
PART_OPACITY = 0.75  # at the peak of a part's map
MAX_NAMES = 24  # of landmarks; more would hide the picture
MAX_NAMES_SHARE = 1 / 3  # of an image's area
RING_MARGIN = 24  # sixteenths of a pixel by which a ring is wider than a dot, so that it is hollow


def make_palette(count: int, brightness: int = 255) -> np.ndarray:
    """Return ``count`` distinct RGB colours.

    Shapes:
        (count, 3) uint8
    """
    if not count:  # OpenCV refuses an empty image
        return np.zeros((0, 3), np.uint8)
    hue = np.arange(count) * 179 // count
    hsv = np.stack((hue, np.full(count, 255), np.full(count, brightness)), axis=-1).astype(np.uint8)
    return cv2.cvtColor(hsv[None], cv2.COLOR_HSV2RGB)[0]


def draw_landmarks(
    image: np.ndarray,
    pixels: np.ndarray,
    edges: Sequence[Sequence[int]] = (),
    *,
    names: Sequence[str] = (),
    past: np.ndarray | None = None,
    size: int = 0,
    inplace: bool = False,
    scores: np.ndarray | None = None,
) -> np.ndarray:
    """Return a copy of an image with points and limbs on it.

    Args:
        image: (H, W, 3) uint8 RGB.
        pixels: (K, 2) pixel coordinates, pixel centres at integers; NaN is not drawn.
        edges: limbs.
        names: written beside the points, except numbers.
        past: (T, K, 2) earlier positions, drawn as thin trails.
        size: side of the region that the points span, which sets their radius; 0 for the image.
        inplace: draw on the image itself, which must be contiguous.
        scores: (K,); a point below `UNSURE_SCORE` is a thin ring without limbs.
    """
    image, side = image if inplace else image.copy(), max(image.shape[:2])
    size = min(size or side, side)
    palette = make_palette(len(pixels)).tolist()
    points, visible = _to_fixed_point(pixels)
    is_sure = visible if scores is None else visible & ~(scores < UNSURE_SCORE)
    if past is not None:
        for trail, is_known, colour in zip(*_to_fixed_point(past.swapaxes(0, 1)), palette):
            cv2.polylines(image, [trail[is_known]], False, colour, 1, cv2.LINE_AA, 4)
    centres = points.tolist()
    for first, second in edges:
        if first != second and is_sure[first] and is_sure[second]:
            start, end, colour = centres[first], centres[second], palette[first]
            cv2.line(image, start, end, colour, max(1, size // 160), cv2.LINE_AA, 4)
    radius = max(24, size // 80 * 16)
    visible_indices = np.flatnonzero(visible).tolist()
    named = [
        index for index in visible_indices if index < len(names) and not names[index].isdecimal()
    ]
    label_positions = (points // 16 + radius // 12).tolist()
    write_names(image, [(names[index], label_positions[index]) for index in named])
    for index in visible_indices:  # last, so that no name hides a point
        extent = radius if is_sure[index] else radius + RING_MARGIN
        thickness = cv2.FILLED if is_sure[index] else 1
        cv2.circle(image, centres[index], extent, palette[index], thickness, cv2.LINE_AA, 4)
    return image


def draw_parts(image: np.ndarray, maps: Tensor, window: Crop) -> np.ndarray:
    """Return a dimmed image with a map of each landmark over it, in that landmark's colour.

    Args:
        image: (H, W, 3) uint8 RGB.
        maps: (K, h, w); each is scaled to a peak of 1, and the strongest gives a pixel's colour.
        window: (left, top, width, height) in pixels, which they cover; it may exceed the image.
    """
    weights = maps.detach().float().clamp(min=0).cpu().numpy()
    weights = weights / weights.max(axis=(1, 2), keepdims=True).clip(1e-12)
    shares = weights**4 / (weights**4).sum(axis=0).clip(1e-12)
    opacity = PART_OPACITY * weights.max(axis=0)[..., None]
    colours = opacity * np.einsum("khw,kc->hwc", shares, make_palette(len(maps)))
    layer = cv2.resize(np.dstack((colours, opacity)), window[2:], interpolation=cv2.INTER_CUBIC)
    outer, inner = overlap_slices(window, image)
    result = np.repeat(0.7 * image.mean(axis=2, keepdims=True), 3, axis=2)
    result[outer] = layer[inner][..., :3] + (1 - layer[inner][..., 3:]) * result[outer]
    return np.asarray(result.round().clip(0, 255), np.uint8)


def _to_fixed_point(pixels: np.ndarray) -> tuple[np.ndarray, np.ndarray]:
    """Return positions (..., 2) as int32 with 4 fractional bits, and which of them are finite."""
    is_finite = np.isfinite(pixels).all(axis=-1)
    return np.rint(np.where(is_finite[..., None], pixels, 0) * 16).astype(np.int32), is_finite


def write_names(image: np.ndarray, names: Sequence[tuple[str, list[int]]]) -> None:
    """Write each name at its position (x, y), or up to two lines lower to avoid another one.

    A name that does not fit is omitted, since overlapping names cannot be read. All are omitted if
    they would hide much of the image.
    """
    scale = max(max(image.shape[:2]) / 1600, 0.35)
    line_height, occupied = round(30 * scale), list[tuple[int, int, int]]()
    area = line_height * sum(text_width(name, scale) for name, _ in names)
    if area > MAX_NAMES_SHARE * image.shape[0] * image.shape[1]:
        return
    for name, (x, y) in sorted(names, key=lambda item: item[1][1]):
        width = text_width(name, scale)
        x = min(x, image.shape[1] - width - 2)  # not cut off
        overlapping = [top for left, right, top in occupied if left < x + width and x < right]
        row = max([y, *(top + line_height for top in overlapping)])
        if row <= y + 2 * line_height:
            occupied.append((x, x + width, row))
            _stamp_name(image, name, x, row, scale)


def _stamp_name(image: np.ndarray, name: str, x: int, y: int, scale: float) -> None:
    """Write an outlined name whose baseline starts at (x, y); it may lie partly outside."""
    ink, transparency, margin = _render_name(name, scale)
    outer, inner = overlap_slices((x - margin, y - margin, ink.shape[1], ink.shape[0]), image)
    if (patch := image[outer]).size:
        patch[:] = cv2.add(cv2.multiply(patch, transparency[inner], scale=1 / 255), ink[inner])


@lru_cache(maxsize=1024)
def _render_name(name: str, scale: float) -> tuple[np.ndarray, np.ndarray, int]:
    """Return a name on black, its transparency, both (h, w, 3), and x = y of its baseline's start.

    Rendering the letters anew in each frame would take most of the time of drawing a video.
    """
    margin = round(30 * scale) + 2
    size = margin + margin // 2, text_width(name, scale) + margin + margin // 2, 3
    on_black, on_white = np.zeros(size, np.uint8), np.full(size, 255, np.uint8)
    for canvas in (on_black, on_white):
        # an outline of shifted copies: from OpenCV 5 on, thicker letters are also wider
        for dx, dy in ((-1, -1), (-1, 1), (1, -1), (1, 1)):
            draw_text(canvas, name, (margin + dx, margin + dy), scale, (0, 0, 0))
        draw_text(canvas, name, (margin, margin), scale, (255, 255, 255))
    return on_black, cv2.subtract(on_white, on_black), margin


def overlay(
    image: Tensor,
    xy: Tensor,
    edges: Sequence[Sequence[int]],
    scale: int = 1,
    aspect: float = 1.0,
    scores: Tensor | None = None,
) -> np.ndarray:
    """Draw landmarks in contract coordinates on one image (3, H, W), enlarged as by `enlarge`."""
    canvas = enlarge(image, scale, aspect)
    height, width = canvas.shape[:2]
    xy = xy.detach().float().cpu()
    pixels = to_pixel(xy, xy.new_tensor((width, height))).numpy()
    confidence = None if scores is None else scores.detach().float().cpu().numpy()
    return draw_landmarks(canvas, pixels, edges, scores=confidence)
