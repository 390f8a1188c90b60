"""Measure how a camera moves, and find moving blobs in spite of it.

Frames are the downscaled ones of `foreground`, (H, W, 3) uint8 RGB.
"""

from collections import deque
from collections.abc import Iterable, Iterator
from typing import Any

import cv2
import numpy as np

from components.data.motion.background import median_image
from components.data.motion.blobs import (
    Blob,
)
from components.data.motion.foreground import (
    MIN_CONTRAST,
    color_difference,
    edge_strength,
    find_blobs,
)
from components.data.motion.optical_flow import sparse_flow
from registry.type_aliases import Array

CORNER_CELL_SIZE = 40  # pixels; corners are detected in each cell of a grid
TRACKING_WINDOW = 31  # pixels around a corner that are compared
NARROW_WINDOW = 11  # the same beside a known subject, which leaves little room
MIN_POINTS = 8
MAX_ERROR = 1.0  # pixels by which a point of the background may miss the transform
MIN_INLIER_SHARE = 0.3
MIN_SPREAD = 0.4  # of the frame's area, which the points of the background must enclose
EDGE_CELL_SIZE = 16  # pixels of a square in which two frames' edges are compared
MIN_EDGE_STRENGTH = 6.0  # grey levels, on average in a square; less may be noise
MAX_EDGE_CHANGE = 0.2  # of their strength, if they have not moved
MIN_UNCHANGED_SHARE = 0.4  # of the squares with edges; with more, the camera has not moved
MAX_STATIC_SHIFT = 0.01  # of the width; a camera that moves less counts as static
MAX_STATIC_STEP = 0.005  # the same from one frame to the next
NUM_SHIFT_FRAMES = 20  # that are aligned to the middle one; up to twice as many
NUM_SCENE_FRAMES = 16
MAX_SCENE_CHANGE = 0.2  # of the pixels, which may differ from the median of a scene that stays
STRONG_EDGE_PERCENTILE = 99
MIN_KEPT_EDGES = 0.6  # of their strength, in that median


def camera_motion(frames: Array) -> float:
    """Return how far the camera moves, as a fraction of the frame's width.

    This is the 90th percentile of the background's displacement from the middle frame; 0 if the
    frames cannot be aligned.
    """
    reference = frames[len(frames) // 2]
    compared = frames[:: max(len(frames) // NUM_SHIFT_FRAMES, 1)]
    return typical_shift((reference, frame) for frame in compared)


def keeps_its_scene(frames: Array) -> bool:
    """Return whether distant frames (N, H, W, 3) share most pixels and their strongest edges.

    They do if only the belt of a treadmill passes, but not during a pan.
    """
    frames = frames[:: max(len(frames) // NUM_SCENE_FRAMES, 1)]
    median = median_image(frames)
    changes = [(color_difference(frame, median) > MIN_CONTRAST).mean() for frame in frames]
    strongest = np.percentile([edge_strength(frame) for frame in frames], STRONG_EDGE_PERCENTILE)
    kept = np.percentile(edge_strength(median), STRONG_EDGE_PERCENTILE)
    return bool(np.median(changes) < MAX_SCENE_CHANGE and kept > MIN_KEPT_EDGES * strongest)


def typical_shift(pairs: Iterable[tuple[Array, Array]], percentile: float = 90) -> float:
    """Return a percentile of `background_shift` over those pairs that can be aligned, or 0."""
    shifts = [shift for pair in pairs if (shift := background_shift(*pair)) is not None]
    return float(np.percentile(shifts, percentile)) if shifts else 0.0


def background_shift(first: Array, second: Array) -> float | None:
    """Return how far the frame's corners move with the background, as a fraction of its width.

    It is None if the frames cannot be aligned.
    """
    if _unchanged_share(first, second) > MIN_UNCHANGED_SHARE:
        return 0.0
    fit = _fit_similarity(*_track_corners(first, second))
    if fit is None:
        return None
    transform, inliers = fit
    height, width = first.shape[:2]
    # what covers less of the frame is a subject before a plain background
    is_spread = cv2.contourArea(cv2.convexHull(inliers)) > MIN_SPREAD * height * width
    if not (is_spread and _aligns_edges(first, second, transform)):
        return 0.0
    corners = np.array([[0, 0, 1], [width, 0, 1], [0, height, 1], [width, height, 1]])
    return float(np.linalg.norm(corners @ transform.T - corners[:, :2], axis=1).mean() / width)


def _unchanged_share(first: Array, second: Array) -> float:
    """Return the share of a frame's edges that another frame has in the same places."""
    edges, others = edge_strength(first), edge_strength(second)
    size = tuple(max(side // EDGE_CELL_SIZE, 1) for side in edges.shape[::-1])
    strength = cv2.resize(edges + others, size, interpolation=cv2.INTER_AREA) / 2
    change = cv2.resize(np.abs(edges - others), size, interpolation=cv2.INTER_AREA)
    has_edges = strength > MIN_EDGE_STRENGTH
    is_unchanged = change < MAX_EDGE_CHANGE * strength
    return float((has_edges & is_unchanged).sum() / max(int(has_edges.sum()), 1))


def _aligns_edges(first: Array, second: Array, transform: Array) -> bool:
    """Return whether a transform makes edges agree better; one that follows a shadow does not."""
    edges, target = edge_strength(first), edge_strength(second)
    size = edges.shape[::-1]
    warped = cv2.warpAffine(edges, transform, size)
    overlap = cv2.warpAffine(np.ones_like(edges), transform, size) == 1
    # the roots keep the strong edges of a subject from outweighing the background's
    edges, warped, target = np.sqrt(np.maximum((edges, warped, target), 0))  # warps round below 0
    before, after = (np.abs(image - target)[overlap].sum() for image in (edges, warped))
    return bool(after <= before)


def estimate_alignment(first: Array, second: Array) -> Array | None:
    """Return the similarity transform (2, 3) from one frame to another; None if there is none."""
    fit = _fit_similarity(*_track_corners(first, second))
    return None if fit is None else fit[0]


def estimate_homography(first: Array, second: Array, hidden: Array | None = None) -> Array | None:
    """Return the homography (3, 3) of the background from one frame to the next, or None.

    It follows no points near the pixels that are true in `hidden` (H, W).
    """
    points, tracked = _track_corners(first, second, hidden)
    if len(points) < MIN_POINTS:
        return None
    homography, inliers = cv2.findHomography(points, tracked, cv2.RANSAC, MAX_ERROR)
    return homography if homography is not None and inliers.mean() > MIN_INLIER_SHARE else None


def _fit_similarity(points: Array, tracked: Array) -> tuple[Array, Array] | None:
    """Return the transform (2, 3) that most points (N, 1, 2) follow, and these points."""
    if len(points) < MIN_POINTS:
        return None
    transform, inliers = cv2.estimateAffinePartial2D(
        points, tracked, ransacReprojThreshold=MAX_ERROR
    )
    if transform is None or inliers.mean() <= MIN_INLIER_SHARE:
        return None
    return transform, points[inliers.ravel() > 0]


def _track_corners(first: Array, second: Array, hidden: Array | None = None) -> tuple[Array, Array]:
    """Return corners (N, 1, 2) of one frame, and their places in another."""
    gray: list[Any] = [cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY) for frame in (first, second)]
    # corners from every cell, because the strongest ones often lie on the subject
    height, width = gray[0].shape
    window = TRACKING_WINDOW if hidden is None else NARROW_WINDOW
    is_free = np.ones((height, width), np.uint8)
    if hidden is not None:
        is_free -= cv2.dilate(hidden.astype(np.uint8), np.ones((window, window)))
    cell_corners: list[Array] = [np.empty((0, 1, 2), np.float32)]
    for top in range(0, height, CORNER_CELL_SIZE):
        for left in range(0, width, CORNER_CELL_SIZE):
            cell = np.s_[top : top + CORNER_CELL_SIZE, left : left + CORNER_CELL_SIZE]
            corners = cv2.goodFeaturesToTrack(gray[0][cell], 4, 0.05, 6, mask=is_free[cell])
            if corners is not None:
                cell_corners.append(corners.reshape(-1, 1, 2) + np.array([left, top], np.float32))
    points = np.concatenate(cell_corners)
    if not len(points):
        return points, points
    tracked = sparse_flow(gray[0], gray[1], points, window, levels=4)
    is_tracked = np.isfinite(tracked[:, 0, 0])
    return points[is_tracked], tracked[is_tracked]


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
                background = median_image(np.stack(aligned))
                blobs = find_blobs(frame, background, 2 * MIN_CONTRAST)
        yield blobs
        index += 1
        if index - window_start > 3 * gap:
            window.popleft()
            window_start += 1
