"""Background subtraction: estimate the background and the camera's motion, and find moving blobs.

Everything here works on downscaled frames (H, W, 3) uint8 RGB, whose longer side is at most
`ANALYSIS_SIZE` pixels; sizes and positions are in their pixels.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

import cv2
import numpy as np
from numpy.typing import NDArray

from components.data.motion.lighting import (
    MIN_GAIN,
    apply_gain,
    estimate_gain,
    find_sharp_regions,
    has_soft_outline,
)

Array = NDArray[Any]

ANALYSIS_SIZE = 320  # pixels, the longer side of the frames that are analysed
NUM_BACKGROUND_SAMPLES = 100  # frames whose median is the background; up to twice as many
MIN_CONTRAST = 15  # grey levels by which the foreground differs, on top of the noise
MIN_BLOB_AREA = 25  # pixels
MIN_SHADOW_AREA = 400  # pixels; a smaller region with a soft outline may be a blurred subject
# of the typical largest blob; smaller blobs are body parts, shadows or reflections
MIN_SUBJECT_AREA_RATIO = 0.3
MASK_MARGIN = 3  # pixels around another subject that are masked with it
CORNER_CELL_SIZE = 40  # pixels; corners are detected in each cell of a grid
MAX_STATIC_SHIFT = 0.01  # of the width; a camera that moves less counts as static
_BAND_HEIGHT = 8  # rows over which a median is taken at once, to bound memory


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


class Foreground(NamedTuple):
    """What `subtract_background` finds in a frame.

    Attributes:
        mask: (H, W) uint8, 1 where a subject is.
        gain: (3,) brightness of the frame's channels relative to the background.
        shadows: regions of changed light, in which a subject may be missed.
    """

    mask: Array
    gain: Array
    shadows: list[Blob]


def downscale(frame: Array) -> Array:
    """Return a frame whose longer side is `ANALYSIS_SIZE`, or the frame itself if it is smaller."""
    scale = ANALYSIS_SIZE / max(frame.shape[:2])
    if scale >= 1:
        return frame
    return cv2.resize(frame, None, fx=scale, fy=scale, interpolation=cv2.INTER_AREA)


def sample_frames(
    frames: Iterable[Array], count: int = NUM_BACKGROUND_SAMPLES
) -> tuple[Array, int]:
    """Return fewer than 2 `count` evenly spaced, downscaled frames (N, H, W, 3), and the total."""
    samples = np.empty((0, 1, 1, 3), np.uint8)
    num_samples, stride, num_frames = 0, 1, 0
    for frame in frames:
        if num_frames % stride == 0:
            sample = downscale(frame)
            if not num_frames:  # one buffer of a fixed size, however long the recording is
                samples = np.empty((2 * count, *sample.shape), sample.dtype)
            samples[num_samples] = sample
            num_samples += 1
            if num_samples == 2 * count:
                for index in range(1, count):
                    samples[index] = samples[2 * index]
                num_samples, stride = count, 2 * stride
        num_frames += 1
    return samples[:num_samples], num_frames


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
    edges, target = _edge_strength(first), _edge_strength(second)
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


def estimate_background(frames: Array) -> tuple[Array, float]:
    """Return the background (H, W, 3) and the difference above which a pixel is foreground.

    The median of the frames contains subjects that rested most of the time. In a frame in which
    such a subject has left, the outline of the difference is an edge of the median but not of the
    frame; such regions are replaced by the frame's pixels.
    """
    bands = [slice(top, top + _BAND_HEIGHT) for top in range(0, frames.shape[1], _BAND_HEIGHT)]
    background = np.concatenate([_median(frames[:, band]) for band in bands])
    threshold = MIN_CONTRAST + 6 * _median_difference(frames, background)
    for _ in range(4):
        ghosts = list(_find_ghosts(frames, background, threshold))
        if not ghosts:
            break
        for band in bands:
            bits = np.stack([np.unpackbits(mask[band], axis=1) for _, mask in ghosts])
            masks = bits[..., : frames.shape[2]] > 0
            covered = masks.any(axis=0)
            if not covered.any():
                continue
            values = np.stack([frame[band][covered] for frame, _ in ghosts]).astype(np.float32)
            values[~masks[:, covered]] = np.nan
            background[band][covered] = np.nanmedian(values, axis=0).astype(np.uint8)
    return background, threshold


def _median(frames: Array) -> Array:
    """Return the median of uint8 frames, rounded down; a radix sort is faster than `np.median`."""
    ordered = np.sort(frames.reshape(len(frames), -1).T.copy(), kind="stable")
    total = ordered[:, (len(frames) - 1) // 2].astype(np.uint16) + ordered[:, len(frames) // 2]
    return np.asarray(total // 2, np.uint8).reshape(frames.shape[1:])


def _median_difference(frames: Array, background: Array) -> float:
    """Return the median of `color_difference` over all pixels of all frames, from a histogram."""
    histogram = np.zeros(256, np.int64)
    for frame in frames:
        histogram += np.bincount(color_difference(frame, background).ravel(), minlength=256)
    cumulative = np.cumsum(histogram)
    middle_ranks = [(cumulative[-1] - 1) // 2, cumulative[-1] // 2]
    return float(np.searchsorted(cumulative, middle_ranks, side="right").mean())


def _find_ghosts(
    frames: Array, background: Array, threshold: float
) -> Iterator[tuple[Array, Array]]:
    """Yield (frame, bit-packed mask) for regions where only the background shows a subject."""
    background_edges = _edge_strength(background)
    for frame in frames:
        changed = (color_difference(frame, background) > threshold).astype(np.uint8)
        for _, window, region in _iter_regions(changed, 3):
            outline = cv2.dilate(region, np.ones((3, 3))) > cv2.erode(region, np.ones((3, 3)))
            frame_edges = _edge_strength(frame[window])
            if background_edges[window][outline].mean() > 2 * frame_edges[outline].mean():
                ghost = np.zeros(changed.shape, bool)
                ghost[window] = cv2.dilate(region, np.ones((5, 5)))
                yield frame, np.packbits(ghost, axis=1)


def color_difference(frame: Array, background: Array) -> Array:
    """Return the largest absolute difference of the three channels, (H, W)."""
    red, green, blue = cv2.split(cv2.absdiff(frame, background))
    return cv2.max(cv2.max(red, green), blue)


def changed_fraction(frames: Array, background: Array) -> float:
    """Return the fraction of pixels that differ clearly from the background."""
    num_changed = sum(
        np.count_nonzero(color_difference(frame, background) > 2 * MIN_CONTRAST) for frame in frames
    )
    return float(num_changed / frames[..., 0].size)


def _edge_strength(frame: Array) -> Array:
    gray = cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY)
    return cv2.morphologyEx(gray, cv2.MORPH_GRADIENT, np.ones((3, 3), np.uint8)).astype(np.float32)


def _threshold_mask(difference: Array, threshold: float) -> Array:
    """Return where a difference exceeds the threshold, without specks; (H, W) uint8."""
    changed = cv2.threshold(difference, threshold, 1, cv2.THRESH_BINARY)[1]
    return cv2.morphologyEx(changed, cv2.MORPH_OPEN, np.ones((2, 2), np.uint8))


def subtract_background(frame: Array, background: Array, threshold: float) -> Foreground:
    """Return where a frame differs from the background by more than a change of light."""
    gain = estimate_gain(frame, background)
    height, width = frame.shape[:2]
    if gain.max() < MIN_GAIN:
        whole = Blob(0, 0, width, height, width / 2, height / 2, width * height)
        return Foreground(np.zeros((height, width), np.uint8), gain, [whole])
    if (gain != 1).any():  # brighten the darker one, so that both are overexposed alike
        frame = apply_gain(frame, np.maximum(1 / gain, 1))
        background = apply_gain(background, np.maximum(gain, 1))
        threshold *= max(gain.mean(), 1)
    difference = color_difference(frame, background)
    mask = _threshold_mask(difference, threshold)
    soft = [
        contour
        for contour in cv2.findContours(mask, cv2.RETR_EXTERNAL, cv2.CHAIN_APPROX_NONE)[0]
        if cv2.contourArea(contour) >= MIN_SHADOW_AREA and has_soft_outline(contour, difference)
    ]
    if not soft:
        return Foreground(mask, gain, [])
    shadow: Array = cv2.drawContours(np.zeros_like(mask), soft, -1, (1,), cv2.FILLED)
    mask = (mask & ~shadow) | find_sharp_regions(frame, background, shadow, threshold)
    return Foreground(mask, gain, mask_blobs(shadow))


def find_blobs(frame: Array, background: Array, threshold: float) -> list[Blob]:
    """Return the connected regions that differ from the background, largest first."""
    return mask_blobs(_threshold_mask(color_difference(frame, background), threshold))


def mask_blobs(mask: Array) -> list[Blob]:
    """Return the connected regions of a mask (H, W) uint8, largest first."""
    blobs = []
    for (left, top, width, height), window, region in _iter_regions(mask, 1):
        moments = cv2.moments(cv2.distanceTransform(region, cv2.DIST_L2, 3).clip(0, 1e4) ** 2)
        x = window[1].start + moments["m10"] / moments["m00"]
        y = window[0].start + moments["m01"] / moments["m00"]
        blobs.append(Blob(left, top, width, height, x, y, cv2.countNonZero(region)))
    return sorted(blobs, key=lambda blob: (-blob.area, blob.top, blob.left))


def _iter_regions(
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
        if cv2.floodFill(filled, None, (x - columns.start, y - rows.start), (2,), flags=8)[0] >= (
            MIN_BLOB_AREA
        ):
            yield box, (rows, columns), filled >> 1


def isolate_subject(
    frames: Iterable[Any], subjects: Iterable[Blob | None], background: Array, threshold: float
) -> Iterator[Any]:
    """Yield frames in which the background replaces all subjects but one.

    Args:
        frames: (H, W, 3) of any size, modified in place; exceptions are passed through.
        subjects: the blob to keep in each frame; where it is None, nothing is masked.
        background, threshold: as returned by `estimate_background`.
    """
    full_background = background
    for frame, subject in zip(frames, subjects):
        if subject is not None and not isinstance(frame, Exception):
            mask, gain, _ = subtract_background(downscale(frame), background, threshold)
            _, labels, stats, _ = cv2.connectedComponentsWithStats(mask)
            left, top, width, height, area = stats.T
            x, y, w, h = subject[:4]
            is_subject = (left >= x) & (left + width <= x + w)
            is_subject &= (top >= y) & (top + height <= y + h)
            overlaps = np.bincount(labels[y : y + h, x : x + w].ravel(), minlength=len(stats))
            overlaps[0] = 0
            is_subject |= overlaps > subject.area / 2  # also if a hand touches it
            is_other = ~is_subject & (area >= MIN_SUBJECT_AREA_RATIO * subject.area)
            is_other[0] = False  # the background's label
            if is_other.any():
                # mask a margin too, but no small blobs, which could be the subject's limbs
                subject_distance, other_distance = (
                    cv2.distanceTransform((~selected[labels]).astype(np.uint8), cv2.DIST_L2, 3)
                    for selected in (is_subject, is_other)
                )
                masked = (other_distance < np.minimum(subject_distance, MASK_MARGIN)).astype(
                    np.uint8
                )
                size = frame.shape[1::-1]
                if full_background.shape != frame.shape:
                    full_background = cv2.resize(background, size)
                full_mask = cv2.resize(masked, size, interpolation=cv2.INTER_NEAREST)
                cv2.copyTo(apply_gain(full_background, gain), full_mask, frame)
        yield frame


def merge_blobs(blobs: Sequence[Blob]) -> Blob:
    """Return several blobs as one; its box excludes small ones, which are often shadows."""
    area = sum(b.area for b in blobs)
    large = [b for b in blobs if b.area >= 0.1 * area] or blobs
    left, top = min(b.left for b in large), min(b.top for b in large)
    right, bottom = max(b.left + b.width for b in large), max(b.top + b.height for b in large)
    # plain additions: `sum` compensates rounding errors in some versions of Python only
    x = y = 0.0
    for blob in blobs:
        x, y = x + blob.area * blob.x, y + blob.area * blob.y
    return Blob(left, top, right - left, bottom - top, x / area, y / area, area)


def box_distance(a: Blob, b: Blob) -> float:
    """Return the distance between two bounding boxes; 0 if they overlap."""
    x = max(a.left - b.left - b.width, b.left - a.left - a.width, 0)
    y = max(a.top - b.top - b.height, b.top - a.top - a.height, 0)
    return float(np.hypot(x, y))


def group_blobs(blobs: Sequence[Blob], max_distance: float) -> list[Blob]:
    """Merge blobs that are at most `max_distance` pixels apart; return the largest group first."""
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
