"""Connected regions of a foreground mask: find, compare and merge them. Sizes are in pixels."""

import math
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import cv2

from registry.type_aliases import Array

MIN_BLOB_AREA = 25  # pixels
# of the typical largest blob; smaller blobs are body parts, shadows or reflections
MIN_SUBJECT_AREA_RATIO = 0.3


class Blob(NamedTuple):
    """A connected foreground region: its bounding box, center (x, y) and area in pixels.

    The center is weighted by thickness, so that a tail or an arm does not shift it.
    """

    left: int
    top: int
    width: int
    height: int
    x: float
    y: float
    area: int


def mask_blobs(mask: Array) -> list[Blob]:
    """Return the connected regions of a mask (H, W) uint8, largest first."""
    blobs = []
    for (left, top, width, height), window, region in iter_regions(mask, 1):
        moments = cv2.moments(cv2.distanceTransform(region, cv2.DIST_L2, 3).clip(0, 1e4) ** 2)
        x = window[1].start + moments["m10"] / moments["m00"]
        y = window[0].start + moments["m01"] / moments["m00"]
        blobs.append(Blob(left, top, width, height, x, y, cv2.countNonZero(region)))
    return sorted(blobs, key=lambda blob: (-blob.area, blob.top, blob.left))


def iter_regions(
    mask: Array, margin: int
) -> Iterator[tuple[Sequence[int], tuple[slice, slice], Array]]:
    """Yield each region of `MIN_BLOB_AREA` or more: its box, a window around it, its mask in that.

    Tracing outlines is several times faster than labelling all pixels of a nearly empty mask.
    """
    contours, hierarchy = cv2.findContours(mask, cv2.RETR_CCOMP, cv2.CHAIN_APPROX_SIMPLE)
    for index, contour in enumerate(contours):
        left, top, width, height = box = cv2.boundingRect(contour)
        if width * height < MIN_BLOB_AREA or hierarchy[0, index, 3] >= 0:  # the latter is a hole
            continue
        rows = slice(max(top - margin, 0), top + height + margin)
        columns = slice(max(left - margin, 0), left + width + margin)
        x, y = contour[0, 0].tolist()
        filled = mask[rows, columns].copy()
        area = cv2.floodFill(filled, None, (x - columns.start, y - rows.start), (2,), flags=8)[0]
        if area >= MIN_BLOB_AREA:
            yield box, (rows, columns), filled >> 1


def merge_blobs(blobs: Sequence[Blob]) -> Blob:
    """Return several blobs as one; its box excludes small ones, which are often shadows."""
    if len(blobs) == 1:
        return blobs[0]
    area = sum(b.area for b in blobs)
    large = [b for b in blobs if b.area >= 0.1 * area] or blobs
    left, top = min(b.left for b in large), min(b.top for b in large)
    right, bottom = max(b.left + b.width for b in large), max(b.top + b.height for b in large)
    x, y = sum(b.area * b.x for b in blobs), sum(b.area * b.y for b in blobs)
    return Blob(left, top, right - left, bottom - top, x / area, y / area, area)


def box_distance(a: Blob, b: Blob) -> float:
    """Return the distance between two bounding boxes; 0 if they overlap."""
    x = max(a.left - b.left - b.width, b.left - a.left - a.width, 0)
    y = max(a.top - b.top - b.height, b.top - a.top - a.height, 0)
    return math.sqrt(x * x + y * y)


def group_blobs(blobs: Sequence[Blob], max_distance: float) -> list[Blob]:
    """Merge blobs that are at most `max_distance` pixels apart; return the largest group first."""
    if len(blobs) < 2:
        return list(blobs)
    groups: list[list[Blob]] = []
    for blob in blobs:
        neighbours = [
            group
            for group in groups
            if any(box_distance(blob, other) <= max_distance for other in group)
        ]
        groups = [group for group in groups if group not in neighbours]
        groups.append([blob, *(other for group in neighbours for other in group)])
    return sorted(map(merge_blobs, groups), key=lambda blob: -blob.area)
