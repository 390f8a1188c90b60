"""Keep the legs of a clip's person still while their pixels are.

In dark trousers or under a coat, a network puts both knees now on one leg and now on the other.
"""

from itertools import pairwise

import cv2
import numpy as np

from registry.type_aliases import Array
from zoo.tracking.people.anatomy import ANKLES, HIPS, KNEES, SHOULDERS
from zoo.tracking.people.skeleton import measure_sizes

LEG_MARGIN = 0.15  # metres around the knees and the ankles
MIN_CHANGE = 30  # grey levels of a pixel that has changed
MAX_CHANGED_SHARE = 0.03
SHAKE = np.ones((3, 3), np.uint8)  # a camera in the hand moves the legs by a pixel
MIN_GAP = 0.07  # metres between two joints that are not on one leg
MIN_FRAMES, MIN_SECONDS = 3, 0.25  # a small walker's pixels stay as they are for less long
MAX_SWAY = 0.2  # metres


class StillLegs:
    """Divides a clip into stretches in which the legs look as in the stretch's first frame."""

    def __init__(self) -> None:
        self._starts, self._count = list[int](), 0
        self._first: tuple[tuple[slice, slice], Array] | None = None  # a box, and its pixels

    def add(self, view: Array, xy: Array) -> None:
        """Take the next frame (h, w, 3) uint8, with the joints (15, 2) in its pixels."""
        if not self._is_unchanged(view):
            self._starts.append(self._count)
            self._first, legs = None, xy[[*KNEES, *ANKLES]]
            if np.isfinite(legs).all():
                margin = LEG_MARGIN * measure_sizes(xy[None])[0]
                corners = np.array((legs.min(axis=0) - margin, legs.max(axis=0) + margin))
                (left, top), (right, bottom) = corners.clip(0).round().astype(int)
                box = slice(top, bottom + 1), slice(left, right + 1)
                self._first = (box, view[box]) if view[box].size else None
        self._count += 1

    def _is_unchanged(self, view: Array) -> bool:
        if self._first is None:
            return False
        box, pixels = self._first
        changes = np.maximum(
            _measure_novelty(view[box], pixels), _measure_novelty(pixels, view[box])
        )
        return bool((changes > MIN_CHANGE).mean() < MAX_CHANGED_SHARE)

    def hold(self, xy: Array, fps: float) -> Array:
        """Return the joints (T, 15, 2) of those frames, with one pose of the legs per stretch."""
        held = xy.copy()
        for start, stop in pairwise([*self._starts, len(xy)]):
            if stop - start >= max(MIN_SECONDS * fps, MIN_FRAMES) and _stays(
                stretch := xy[start:stop]
            ):
                for pair in (KNEES, ANKLES):
                    held[start:stop, pair] = _find_usual_pair(stretch, pair)
        return held


def _stays(xy: Array) -> bool:
    """Return whether the trunk keeps its place; dark legs before a dark wall change no pixel."""
    trunks = xy[:, [*SHOULDERS, *HIPS]].mean(axis=1)
    if not (is_seen := np.isfinite(trunks[:, 0])).any():
        return False
    return bool(
        np.ptp(trunks[is_seen], axis=0).max() < MAX_SWAY * np.median(measure_sizes(xy[is_seen]))
    )


def _measure_novelty(image: Array, other: Array) -> Array:
    """Return by how much (h, w) each pixel differs from all near ones of another image."""
    above = cv2.subtract(image, cv2.dilate(other, SHAKE))
    return np.asarray(np.maximum(above, cv2.subtract(cv2.erode(other, SHAKE), image)).max(axis=2))


def _find_usual_pair(xy: Array, pair: list[int]) -> Array:
    """Return the median (2, 2) of a pair, in the frames that have it apart as the trunk's sides."""
    across = np.nansum([xy[:, left] - xy[:, right] for right, left in (SHOULDERS, HIPS)], axis=0)
    across /= np.linalg.norm(across, axis=1, keepdims=True).clip(1e-9)
    gaps = ((xy[:, pair[1]] - xy[:, pair[0]]) * across).sum(axis=1) / measure_sizes(xy)
    is_apart = gaps > MIN_GAP
    chosen = is_apart if is_apart.sum() >= MIN_FRAMES else np.isfinite(xy[:, pair]).all(axis=(1, 2))
    return np.asarray(np.median(xy[chosen][:, pair], axis=0))
