"""Measure how a camera moves, and find moving blobs in spite of it.

Frames are the downscaled ones of `foreground`, (H, W, 3) uint8 RGB.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from typing import Any

import cv2
import numpy as np

from components.data.motion.blobs import (
    Blob,
)
from components.data.motion.foreground import MIN_CONTRAST, edge_strength, find_blobs
from registry.type_aliases import Array

CORNER_CELL_SIZE = 40  # pixels; corners are detected in each cell of a grid
MAX_STATIC_SHIFT = 0.01  # of the width; a camera that moves less counts as static


def camera_motion(frames: Array) -> float:
    """Return how far the camera moves, as a fraction of the frame's width.

    This is the 90th percentile of the background's displacement from the middle frame; 0 if the
    frames cannot be aligned.
    """
    reference = frames[len(frames) // 2]
    shifts = []
    for frame in frames[:: max(len(frames) // 20, 1)]:
        transform = estimate_alignment(reference, frame)
        if transform is None:
            continue
        if not _aligns_edges(reference, frame, transform):
            transform = np.eye(2, 3)
        height, width = frame.shape[:2]
        corners = np.array([[0, 0, 1], [width, 0, 1], [0, height, 1], [width, height, 1]])
        shifts.append(np.linalg.norm(corners @ transform.T - corners[:, :2], axis=1).mean() / width)
    return float(np.percentile(shifts, 90)) if shifts else 0.0


def _aligns_edges(first: Array, second: Array, transform: Array) -> bool:
    """Return whether a transform makes edges agree better; one that follows a shadow does not."""
    edges, target = edge_strength(first), edge_strength(second)
    size = edges.shape[::-1]
    warped = cv2.warpAffine(edges, transform, size)
    overlap = cv2.warpAffine(np.ones_like(edges), transform, size) == 1
    # the roots keep the strong edges of a subject from outweighing the background's
    before, after = (np.abs(image**0.5 - target**0.5)[overlap].sum() for image in (edges, warped))
    return bool(after <= before)


def estimate_alignment(first: Array, second: Array) -> Array | None:
    """Return the similarity transform (2, 3) from one frame to another; None if there is none."""
    gray: list[Any] = [cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY) for frame in (first, second)]
    # corners from every cell, because the strongest ones often lie on the subject
    height, width = gray[0].shape
    cell_corners = []
    for top in range(0, height, CORNER_CELL_SIZE):
        for left in range(0, width, CORNER_CELL_SIZE):
            cell = gray[0][top : top + CORNER_CELL_SIZE, left : left + CORNER_CELL_SIZE]
            corners = cv2.goodFeaturesToTrack(cell, 4, 0.05, 6)
            if corners is not None:
                cell_corners.append(corners + np.array([left, top], np.float32))
    if sum(map(len, cell_corners)) < 8:
        return None
    points = np.concatenate(cell_corners)
    lucas_kanade: Any = cv2.calcOpticalFlowPyrLK  # its type stub does not allow None
    tracked_points, status, _ = lucas_kanade(*gray, points, None, winSize=(31, 31), maxLevel=4)
    valid = status.ravel() == 1
    if valid.sum() < 8:
        return None
    transform, inliers = cv2.estimateAffinePartial2D(
        points[valid], tracked_points[valid], ransacReprojThreshold=1.0
    )
    return transform if transform is not None and inliers.mean() > 0.3 else None


def camera_compensated_blobs(frames: Iterable[Array], fps: float) -> Iterator[list[Blob]]:
    """Yield each frame's blobs under a moving camera: five times a second, and [] in between.

    The background of a frame is the median of frames up to 1.5 s earlier and later, each aligned
    to it.
    """
    gap, stride = max(round(0.5 * fps), 1), max(round(0.2 * fps), 1)
    window: deque[Array] = deque()  # the frames from `window_start` on
    window_start = index = 0
    source = iter(frames)
    while True:
        while window_start + len(window) <= index + 3 * gap:
            if (next_frame := next(source, None)) is None:
                break
            window.append(next_frame)
        if index - window_start >= len(window):
            return
        blobs: list[Blob] = []
        if index % stride == 0:
            frame, aligned = window[index - window_start], []
            for other in range(index - 3 * gap, index + 3 * gap + 1, gap):
                if other != index and 0 <= other - window_start < len(window):
                    neighbour = window[other - window_start]
                    transform = estimate_alignment(neighbour, frame)
                    if transform is not None:
                        size, border = frame.shape[1::-1], cv2.BORDER_REPLICATE
                        aligned.append(
                            cv2.warpAffine(neighbour, transform, size, borderMode=border)
                        )
            if aligned:
                background = np.median(aligned, axis=0).astype(np.uint8)
                blobs = find_blobs(frame, background, 2 * MIN_CONTRAST)
        yield blobs
        index += 1
        if index - window_start > 3 * gap:
            window.popleft()
            window_start += 1
