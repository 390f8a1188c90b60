"""Tell subjects from intruders: things that reach into the image, such as a hand.

An intruder stays attached to the border of the image. A subject may touch the border too, but it
can be followed there from a frame in which it does not. Its reflection in a wall stays close to it,
and is no larger. Sizes are in downscaled pixels.
"""

from collections.abc import Iterable, Sequence
from itertools import pairwise, product

import cv2
import numpy as np

from components.data.motion.blobs import (
    MIN_SUBJECT_AREA_RATIO,
    Blob,
    box_distance,
    mask_blobs,
)
from components.data.motion.foreground import color_difference, subtract_background
from components.data.motion.lighting import apply_gain, estimate_gain
from registry.type_aliases import Array

# Of the frames, in which a subject must be clear of the border. Otherwise it is cut off by the
# border, as a speaker is, and nothing counts as an intruder.
MIN_CLEAR_FRACTION = 0.25
MAX_AREA_SPREAD = 2.0  # ratio of the quartiles of a subject's area; parts of a face vary more
BORDER_WIDTH = 0.04  # of the image's longer side; an intruder's fragments lie within it too
MAX_GROWTH = 1.6  # of a subject's area at the border; a larger blob includes something else
MAX_REFLECTION_DISTANCE = 0.5  # in subject lengths
MAX_REFLECTION_GROWTH = 3.5  # area of a subject together with its reflection, in subject areas
COLOR_TOLERANCE = 0.25  # of the contrast between the subject and the background


def remove_intruders(
    detections: list[list[Blob]],
    frames: Iterable[Array],
    background: Array,
    threshold: float,
    fps: float,
) -> dict[int, list[Blob]]:
    """Remove intruders from the detections, in place; return them by frame number.

    A subject that an intruder touches is recovered by its color, if that differs.

    Args:
        detections: the blobs of each frame, largest first.
        frames: (H, W, 3) uint8; read only if there are intruders.
        background, threshold: as returned by `estimate_background`.
        fps: frames per second.
    """
    size = background.shape[1], background.shape[0]
    subjects = _find_clear_subjects(detections, size)
    if not subjects:
        return {}
    area = float(np.median([blob.area for blob in subjects.values()]))
    length = float(np.median([max(blob.width, blob.height) for blob in subjects.values()]))
    min_area = MIN_SUBJECT_AREA_RATIO * area
    times = range(len(detections))
    followed = _follow_to_border(detections, times, size, area)
    followed |= _follow_to_border(detections, reversed(times), size, area)

    def distance_to_subject(t: int, blob: Blob) -> float | None:
        others = [
            other
            for other in (detections[t] if t in times else ())
            if other.area >= min_area and ((t, other) in followed or not _at_border(other, size))
        ]
        return min((box_distance(blob, other) for other in others), default=None)

    candidates = (
        [b for b in blobs if b.area >= min_area and _at_border(b, size) and (t, b) not in followed]
        for t, blobs in enumerate(detections)
    )
    intruders: dict[int, list[Blob]] = {}
    for visit in _link_overlapping(candidates):
        (start, first), (end, last) = visit[0], visit[-1]
        # subjects that meet at the border form a blob that begins and ends with them
        is_meeting = (
            distance_to_subject(start - 1, first) == distance_to_subject(end + 1, last) == 0
        )
        is_apart = not is_meeting and any(
            (distance_to_subject(*member) or 0) > MAX_REFLECTION_DISTANCE * length
            for member in visit
        )
        # a subject that approaches the camera grows slowly
        is_sudden = any(t < start + fps and b.area > MAX_REFLECTION_GROWTH * area for t, b in visit)
        if is_apart or is_sudden:
            for t, blob in visit:
                intruders.setdefault(t, []).append(blob)
    if not intruders:
        return {}
    color = _subject_color(frames, subjects, background)
    for t, frame in zip(range(max(intruders) + 1), frames):
        if t in intruders:
            kept = [blob for blob in detections[t] if blob not in intruders[t]]
            kept += [
                blob
                for blob in _blobs_of_color(frame, background, threshold, color)
                if min_area <= blob.area <= MAX_GROWTH * area
                and _border_distance(blob, size) > 0
                and any(_contains(other, blob) for other in intruders[t])
                and not any(_contains(other, blob) for other in kept)
            ]
            detections[t] = sorted(kept, key=lambda blob: -blob.area)
    return intruders


def _find_clear_subjects(
    detections: Sequence[Sequence[Blob]], size: tuple[int, int]
) -> dict[int, Blob]:
    """Return each frame's largest blob clear of the border, if these show a whole subject."""
    largest = [next((b for b in blobs if not _at_border(b, size)), None) for blobs in detections]
    if not any(largest):
        return {}
    low, median, high = np.percentile([blob.area for blob in largest if blob], (25, 50, 75))
    min_area = MIN_SUBJECT_AREA_RATIO * median
    subjects = {t: blob for t, blob in enumerate(largest) if blob and blob.area >= min_area}
    is_whole = len(subjects) >= MIN_CLEAR_FRACTION * len(largest) and high <= MAX_AREA_SPREAD * low
    return subjects if is_whole else {}


def _border_distance(blob: Blob, size: tuple[int, int]) -> int:
    right, bottom = size[0] - blob.left - blob.width, size[1] - blob.top - blob.height
    return min(blob.left, blob.top, right, bottom)


def _at_border(blob: Blob, size: tuple[int, int]) -> bool:
    return _border_distance(blob, size) <= BORDER_WIDTH * max(size)


def _contains(outer: Blob, inner: Blob) -> bool:
    """Return whether the center of one blob lies in the box of another."""
    return 0 <= inner.x - outer.left <= outer.width and 0 <= inner.y - outer.top <= outer.height


def _follow_to_border(
    detections: Sequence[Sequence[Blob]], times: Iterable[int], size: tuple[int, int], area: float
) -> set[tuple[int, Blob]]:
    """Return the (frame, blob) at the border that continue a subject, in this order of frames."""
    followed = set()
    previous: list[tuple[Blob, float]] = []  # subjects, each with its area when last clear
    for t in times:
        blobs = [blob for blob in detections[t] if blob.area >= MIN_SUBJECT_AREA_RATIO * area]
        current = [(blob, max(blob.area, area)) for blob in blobs if not _at_border(blob, size)]
        for last, clear_area in previous if len(current) < len(blobs) else ():
            near = [blob for blob in blobs if box_distance(last, blob) <= area**0.5]
            blob = min(near, key=lambda b: np.hypot(b.x - last.x, b.y - last.y), default=None)
            is_new = blob and _at_border(blob, size) and (t, blob) not in followed
            if blob and is_new and blob.area <= MAX_GROWTH * clear_area:
                followed.add((t, blob))
                current.append((blob, clear_area))
        previous = current
    return followed


def _link_overlapping(detections: Iterable[Sequence[Blob]]) -> list[list[tuple[int, Blob]]]:
    """Return the groups of (frame, blob) that are connected by overlaps in consecutive frames."""
    import networkx  # slow to import

    graph = networkx.Graph()
    for t, (earlier, blobs) in enumerate(pairwise([(), *detections])):
        graph.add_nodes_from((t, blob) for blob in blobs)
        overlaps = (pair for pair in product(earlier, blobs) if box_distance(*pair) == 0)
        graph.add_edges_from(((t - 1, before), (t, after)) for before, after in overlaps)
    return [sorted(visit) for visit in networkx.connected_components(graph)]


def _subject_color(frames: Iterable[Array], subjects: dict[int, Blob], background: Array) -> Array:
    """Return the median color (3,) at the center of the subject, in its first hundred frames."""
    colors = []
    for t, frame in enumerate(frames):
        if blob := subjects.get(t):
            colors.append(frame[round(blob.y), round(blob.x)] / estimate_gain(frame, background))
        if len(colors) == min(len(subjects), 100):
            break
    return np.asarray(np.median(colors, axis=0).clip(0, 255).astype(np.uint8))


def _blobs_of_color(frame: Array, background: Array, threshold: float, color: Array) -> list[Blob]:
    """Return the parts of the foreground that have a color."""
    foreground = subtract_background(frame, background, threshold)
    plain = np.tile(color, (*frame.shape[:2], 1))
    distance = color_difference(apply_gain(frame, 1 / foreground.gain), plain)
    mask: Array = foreground.mask & (
        distance < COLOR_TOLERANCE * color_difference(background, plain)
    )
    # without the intruder's outline, where it blends with the background
    return mask_blobs(cv2.morphologyEx(mask, cv2.MORPH_OPEN, np.ones((3, 3), np.uint8)))
