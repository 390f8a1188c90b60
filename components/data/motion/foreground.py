"""What moves in a picture: the empty scene behind it, the camera's own motion, and blobs.

Everything here works on small frames (H, W, 3) uint8 RGB, whose longer side is `SIDE` pixels.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

import cv2
import numpy as np
from numpy.typing import NDArray

Array = NDArray[Any]

SIDE = 320  # pixels, the longer side of the frames that are analysed
SAMPLES = 100  # frames whose median is the background
CONTRAST = 15  # grey levels of 255 that differ at least, beside the noise
SMALLEST = 25  # pixels of a blob
LARGE = 0.3  # of the usual largest piece: smaller ones are parts, shadows or reflections
RIM = 3  # pixels around a thing that are hidden with it
CELL = 40  # pixels, of the squares from which corners are taken
STILL = 0.01  # of the width: a camera that moves less stands still


class Blob(NamedTuple):
    """Something that moves, in small pixels: its bounding box, middle and number of pixels.

    The middle is that of its thick parts, so a tail or an arm does not draw it away.
    """

    left: int
    top: int
    width: int
    height: int
    x: float
    y: float
    area: int


def downscale(frame: Array) -> Array:
    """Return a frame whose longer side is `SIDE`, or the frame if it is smaller."""
    scale = SIDE / max(frame.shape[:2])
    if scale >= 1:
        return frame
    return cv2.resize(frame, None, fx=scale, fy=scale, interpolation=cv2.INTER_AREA)


def sample_frames(frames: Iterable[Array], count: int = SAMPLES) -> tuple[Array, int]:
    """Return up to 2 `count` evenly spaced small frames (N, H, W, 3), and the number of frames."""
    kept: list[Array] = []
    stride, total = 1, 0
    for frame in frames:
        if total % stride == 0:
            kept.append(downscale(frame))
            if len(kept) == 2 * count:
                kept, stride = kept[::2], 2 * stride
        total += 1
    return np.stack(kept) if kept else np.empty((0, 1, 1, 3), np.uint8), total


def camera_motion(frames: Array) -> float:
    """Return how far the picture as a whole moves, as a fraction of its width.

    It is how far the background lies from where it is in the middle frame, in 9 of 10 frames; 0 if
    frames cannot be matched.
    """
    middle = frames[len(frames) // 2]
    shifts = []
    for frame in frames[:: max(len(frames) // 20, 1)]:
        found = estimate_alignment(middle, frame)
        if found is None:
            continue
        height, width = frame.shape[:2]
        corners = np.array([[0, 0, 1], [width, 0, 1], [0, height, 1], [width, height, 1]])
        shifts.append(np.linalg.norm(corners @ found.T - corners[:, :2], axis=1).mean() / width)
    return float(np.percentile(shifts, 90)) if shifts else 0.0


def estimate_alignment(first: Array, second: Array) -> Array | None:
    """Return the similarity (2, 3) from one frame's pixels to another's; None if unknown."""
    grey: list[Any] = [cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY) for frame in (first, second)]
    # corners from everywhere: what moves often has the strongest
    height, width = grey[0].shape
    found = []
    for top in range(0, height, CELL):
        for left in range(0, width, CELL):
            cell = grey[0][top : top + CELL, left : left + CELL]
            corners = cv2.goodFeaturesToTrack(cell, 4, 0.05, 6)
            if corners is not None:
                found.append(corners + np.array([left, top], np.float32))
    if sum(map(len, found)) < 8:
        return None
    points = np.concatenate(found)
    flow: Any = cv2.calcOpticalFlowPyrLK  # its stub does not know None
    moved, there, _ = flow(*grey, points, None, winSize=(31, 31), maxLevel=4)
    fine = there.ravel() == 1
    if fine.sum() < 8:
        return None
    motion, inliers = cv2.estimateAffinePartial2D(
        points[fine], moved[fine], ransacReprojThreshold=1.0
    )
    return motion if motion is not None and inliers.mean() > 0.3 else None


def estimate_background(frames: Array) -> tuple[Array, float]:
    """Return the empty scene (H, W, 3) and the threshold above which a pixel has moved.

    The median of the frames shows things that sat still most of the time. Where such a thing is
    away, the outline of the difference is an edge in the median and not in the frame: there, the
    frame is the background.
    """
    scene = np.median(frames, axis=0).astype(np.uint8)
    difference = np.abs(frames.astype(np.int16) - scene).max(axis=-1)
    threshold = CONTRAST + 6 * float(np.median(difference))
    edges = [_edges(frame) for frame in frames]
    for _ in range(4):
        regions, seen = [], []
        outline = _edges(scene)
        for frame, own in zip(frames, edges):
            moved = _changed(frame, scene) > threshold
            _, labels, stats, _ = cv2.connectedComponentsWithStats(moved.astype(np.uint8))
            for label in np.flatnonzero(stats[1:, cv2.CC_STAT_AREA] >= SMALLEST) + 1:
                region = (labels == label).astype(np.uint8)
                rim = cv2.dilate(region, np.ones((3, 3))) > cv2.erode(region, np.ones((3, 3)))
                if outline[rim].mean() > 2 * own[rim].mean():
                    regions.append(cv2.dilate(region, np.ones((5, 5))) > 0)
                    seen.append(frame)
        if not regions:
            break
        votes = np.stack(regions)
        pictures = np.where(votes[..., None], np.stack(seen), np.nan).astype(np.float32)
        covered = votes.any(axis=0)
        scene[covered] = np.nanmedian(pictures[:, covered], axis=0).astype(np.uint8)
    return scene, threshold


def _changed(frame: Array, scene: Array) -> Array:
    """Return the largest difference of the three channels, (H, W)."""
    red, green, blue = cv2.split(cv2.absdiff(frame, scene))
    return cv2.max(cv2.max(red, green), blue)


def changed_fraction(frames: Array, scene: Array) -> float:
    """Return the share of pixels that differ clearly from the empty scene."""
    return float(np.mean([_changed(frame, scene) > 2 * CONTRAST for frame in frames]))


def _edges(frame: Array) -> Array:
    grey = cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY)
    return cv2.morphologyEx(grey, cv2.MORPH_GRADIENT, np.ones((3, 3), np.uint8)).astype(np.float32)


def _mask_of(frame: Array, scene: Array, threshold: float) -> Any:
    """Return where a frame differs from the empty scene, (H, W) uint8."""
    moved = (_changed(frame, scene) > threshold).astype(np.uint8)
    return cv2.morphologyEx(moved, cv2.MORPH_OPEN, np.ones((2, 2), np.uint8))


def find_blobs(frame: Array, scene: Array, threshold: float) -> list[Blob]:
    """Return what differs from the empty scene, in pieces, largest first."""
    mask = _mask_of(frame, scene, threshold)
    count, labels, stats, _ = cv2.connectedComponentsWithStats(mask)
    rows, columns = np.nonzero(mask)
    depth = cv2.distanceTransform(mask, cv2.DIST_L2, 3)[rows, columns].astype(np.float64) ** 2
    own = labels[rows, columns].astype(np.intp)
    total, x, y = (np.bincount(own, depth * w, count) for w in (1.0, columns, rows))
    found = [
        Blob._make((*stats[k, :4].tolist(), x[k] / total[k], y[k] / total[k], int(stats[k, 4])))
        for k in np.flatnonzero(stats[:, 4] >= SMALLEST).tolist()
        if k
    ]
    return sorted(found, key=lambda blob: -blob.area)


def isolate_subject(
    frames: Iterable[Any], own: Iterable[Blob | None], scene: Array, threshold: float
) -> Iterator[Any]:
    """Yield frames in which the empty scene hides all that moves but one thing.

    Args:
        frames: (H, W, 3) of any size, which are changed; errors are passed on.
        own: that thing in each frame; where it is None, nothing is hidden.
        scene, threshold: as from `estimate_background`.
    """
    empty = scene
    for frame, thing in zip(frames, own):
        if thing is not None and not isinstance(frame, Exception):
            mask = _mask_of(downscale(frame), scene, threshold)
            _, labels, stats, _ = cv2.connectedComponentsWithStats(mask)
            left, top, width, height, area = stats.T
            inside = (left >= thing.left) & (left + width <= thing.left + thing.width)
            inside &= (top >= thing.top) & (top + height <= thing.top + thing.height)
            others = ~inside & (area >= LARGE * thing.area)
            others[0] = False  # the scene
            if others.any():
                # with their rims, but not with limbs, which could be its own
                apart, far = (
                    cv2.distanceTransform((~kind[labels]).astype(np.uint8), cv2.DIST_L2, 3)
                    for kind in (inside, others)
                )
                hidden = far < np.minimum(apart, RIM)
                size = frame.shape[1::-1]
                if empty.shape != frame.shape:
                    empty = cv2.resize(scene, size)
                where = cv2.resize(hidden.astype(np.uint8), size, interpolation=cv2.INTER_NEAREST)
                cv2.copyTo(empty, where, frame)
        yield frame


def merge_blobs(blobs: Sequence[Blob]) -> Blob:
    """Return several blobs as one; its box leaves out small ones, often shadows."""
    area = sum(b.area for b in blobs)
    main = [b for b in blobs if b.area >= 0.1 * area] or blobs
    left, top = min(b.left for b in main), min(b.top for b in main)
    right, bottom = max(b.left + b.width for b in main), max(b.top + b.height for b in main)
    x, y = (
        sum(b.area * value for b, value in zip(blobs, row)) / area
        for row in zip(*((b.x, b.y) for b in blobs))
    )
    return Blob(left, top, right - left, bottom - top, x, y, area)


def box_distance(a: Blob, b: Blob) -> float:
    """Return the distance between two bounding boxes; 0 if they overlap."""
    x = max(a.left - b.left - b.width, b.left - a.left - a.width, 0)
    y = max(a.top - b.top - b.height, b.top - a.top - a.height, 0)
    return float(np.hypot(x, y))


def group_blobs(blobs: Sequence[Blob], reach: float) -> list[Blob]:
    """Return blobs as groups whose members are at most `reach` pixels apart, largest first."""
    groups: list[list[Blob]] = []
    for blob in blobs:
        near = [
            group for group in groups if any(box_distance(blob, other) <= reach for other in group)
        ]
        groups = [group for group in groups if group not in near]
        groups.append([blob, *(other for group in near for other in group)])
    return sorted(map(merge_blobs, groups), key=lambda blob: -blob.area)


def camera_compensated_blobs(frames: Iterable[Array], fps: float) -> Iterator[list[Blob]]:
    """Yield what moves beside the camera's motion, five times a second, and nothing in between.

    The background of a frame is the median of frames up to 1.5 s earlier and later, each moved onto
    it.
    """
    gap, stride = max(round(0.5 * fps), 1), max(round(0.2 * fps), 1)
    near: deque[Array] = deque()  # frames from `first` on
    first = number = 0
    source = iter(frames)
    while True:
        while first + len(near) <= number + 3 * gap and (one := next(source, None)) is not None:
            near.append(one)
        if number - first >= len(near):
            return
        found: list[Blob] = []
        if number % stride == 0:
            here, others = near[number - first], []
            for other in range(number - 3 * gap, number + 3 * gap + 1, gap):
                if other != number and 0 <= other - first < len(near):
                    there = near[other - first]
                    motion = estimate_alignment(there, here)
                    if motion is not None:
                        size = here.shape[1::-1]
                        border = cv2.BORDER_REPLICATE
                        others.append(cv2.warpAffine(there, motion, size, borderMode=border))
            if others:
                scene = np.median(others, axis=0).astype(np.uint8)
                found = find_blobs(here, scene, 2 * CONTRAST)
        yield found
        number += 1
        if number - first > 3 * gap:
            near.popleft()
            first += 1
