"""The empty scene of a clip: the median of its frames, each put where the camera looked."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import Any, NamedTuple, TypeVar

import cv2
import numpy as np
from numpy.typing import NDArray

Array = NDArray[Any]
T = TypeVar("T")

SAMPLES = 24  # frames whose median is the scene
LARGEST = 1024  # pixels, side of the picture; what lies farther out is left out
SAME = 10  # levels by which noise and compression change a colour
USUAL = 0.65  # share of the frames in which a pixel of the scene is visible, at least
ISLAND = 0.05  # share of the scene's area; a smaller steady part is a body's
NOTHING = np.iinfo(np.int16).max  # a pixel that no frame shows


class Background(NamedTuple):
    """A picture of what does not move, and where it lies.

    Attributes:
        picture: (h, w, 3) uint8.
        seen: (h, w) uint8, 1 where a frame shows it.
        left, top: of the picture, in the units of the windows.
        unit: size of a pixel in these units.
    """

    picture: Array
    seen: Array
    left: float
    top: float
    unit: float

    def behind(self, frame: Array, window: Array) -> Array:
        """Return the scene (S, S, 3) uint8 behind a frame; the frame where it is unknown."""
        size = frame.shape[1::-1]
        move = self._to_picture(size, window)
        flags = cv2.INTER_LINEAR | cv2.WARP_INVERSE_MAP
        edge = cv2.BORDER_REPLICATE
        found = cv2.warpAffine(self.picture, move, size, flags=flags, borderMode=edge)
        flags = cv2.INTER_NEAREST | cv2.WARP_INVERSE_MAP
        known = cv2.warpAffine(self.seen, move, size, flags=flags)
        return np.where(known[..., None] > 0, found, frame)

    def _to_picture(self, size: tuple[int, ...], window: Array) -> Array:
        """Return the affine (2, 3) from pixels of a frame to those of the picture."""
        scale = window[2:] / np.array(size) / self.unit
        start = (window[:2] - (self.left, self.top)) / self.unit
        return np.column_stack((np.diag(scale), start + scale / 2 - 0.5))


def estimate_clip_background(read: Callable[[int], Array], windows: Array) -> Background:
    """Return the scene of a clip.

    Args:
        read: returns frame t (S, S, 3) uint8.
        windows: (T, 4) left, top, width and height of what each frame shows, in any unit.
    """
    chosen = np.unique(np.linspace(0, len(windows) - 1, SAMPLES).round().astype(int))
    frames = [read(t) for t in chosen.tolist()]
    unit = float(np.median(windows[:, 2])) / frames[0].shape[1]
    low, high = windows[:, :2].min(axis=0), (windows[:, :2] + windows[:, 2:]).max(axis=0)
    width, height = np.ceil((high - low) / unit - 1e-6).astype(int).clip(1, LARGEST).tolist()
    scene = Background(
        np.empty((0, 0, 3), np.uint8),
        np.empty((0, 0), np.uint8),
        float(low[0]),
        float(low[1]),
        unit,
    )
    placed = np.full((len(frames), height, width, 3), NOTHING, np.int16)
    for own, frame, window in zip(placed, frames, windows[chosen]):
        move = scene._to_picture(frame.shape[1::-1], window)
        cv2.warpAffine(
            frame.astype(np.int16), move, (width, height), dst=own, flags=cv2.INTER_LINEAR,
            borderMode=cv2.BORDER_CONSTANT, borderValue=(NOTHING,) * 3,
        )  # fmt: skip
    placed[placed > 255] = NOTHING  # also what was blended with nothing
    count = (placed[..., :1] < NOTHING).sum(axis=0)
    ordered = np.sort(placed.reshape(len(frames), -1).T, axis=1).reshape(*placed.shape[1:], -1)
    middle = np.maximum(count - 1, 0)[..., None] // 2
    median = np.take_along_axis(ordered, np.broadcast_to(middle, (*count.shape[:2], 3, 1)), -1)
    seen = (count[..., 0] > 0).astype(np.uint8)
    picture = np.where(seen[..., None] > 0, median[..., 0], 0).astype(np.uint8)
    return scene._replace(picture=inpaint_foreground(picture, placed, seen), seen=seen)


def inpaint_foreground(picture: Array, frames: Array, seen: Array | None = None) -> Array:
    """Paint over what is not steady, and over steady islands in it: a body that hardly moves.

    Args:
        picture: median of the frames.
        frames: NOTHING where one does not show the scene.
        seen: where any of them does; None for everywhere.

    Shapes: (h, w, 3) uint8, (T, h, w, 3), (h, w) uint8 -> (h, w, 3) uint8
    """
    agree = sum((_apart(frame, picture) < SAME).astype(int) for frame in frames)
    shown = sum((frame[..., 0] != NOTHING).astype(int) for frame in frames)
    steady = (agree > USUAL * np.maximum(shown, 1)).astype(np.uint8)
    known = cv2.morphologyEx(steady, cv2.MORPH_OPEN, np.ones((3, 3), np.uint8))
    seen = np.ones_like(known) if seen is None else seen
    _, labels, stats, _ = cv2.connectedComponentsWithStats(known, connectivity=4)
    large = stats[:, cv2.CC_STAT_AREA] > ISLAND * seen.sum()
    large[0] = False  # what is not steady
    hidden = (~large[np.asarray(labels)] & (seen > 0)).astype(np.uint8)
    return cv2.inpaint(picture, hidden, 3, cv2.INPAINT_TELEA) if large.any() else picture


def _apart(frame: Array, picture: Array) -> Array:
    return np.abs(frame.astype(np.int16) - picture).max(axis=-1)


def lru_get(store: OrderedDict[int, T], clip: int, make: Callable[[int], T], most: int) -> T:
    """Return store[clip], made if missing; forget the least recently used of more than ``most``."""
    if clip not in store:
        store[clip] = make(clip)
        if len(store) > most:
            store.popitem(last=False)
    store.move_to_end(clip)
    return store[clip]


def camera_path(frames: Sequence[Array]) -> Array:
    """Return how far the background has moved since the first frame, (T, 2) in pixels.

    It is the shift that most pixels have in common: Lucas and Kanade's method on the whole picture,
    in which pixels count less the worse they fit.

    Shapes: T frames (H, W, 3) uint8 -> (T, 2)
    """
    grey = [
        cv2.GaussianBlur(cv2.cvtColor(f, cv2.COLOR_RGB2GRAY).astype(np.float32), (0, 0), 1.0)
        for f in frames
    ]
    path, step = [np.zeros(2)], np.zeros(2)
    for before, after in pairwise(grey):
        step = _shift(before, after, step)
        path.append(path[-1] + step)
    return np.stack(path)


def _shift(before: Array, after: Array, guess: Array) -> Array:
    """Return d such that after(x + d) is before(x) for most x."""
    slope = np.stack([cv2.Sobel(before, cv2.CV_32F, a, 1 - a, ksize=3) / 8 for a in (1, 0)])
    found = guess
    for _ in range(12):
        move = np.array([[1, 0, found[0]], [0, 1, found[1]]])
        flags = cv2.INTER_LINEAR | cv2.WARP_INVERSE_MAP
        there = cv2.warpAffine(
            after, move, after.shape[::-1], flags=flags, borderMode=cv2.BORDER_REPLICATE
        )
        missed = there - before
        usual = max(2 * float(np.median(np.abs(missed))), 2.0)
        weight = 1 / (1 + (missed / usual) ** 2) ** 2
        weighted = (slope * weight).reshape(2, -1)
        matrix = weighted @ slope.reshape(2, -1).T + np.eye(2)
        change = np.linalg.solve(matrix, -weighted @ missed.ravel())
        found = found + change
        if np.abs(change).max() < 0.01:
            break
    return np.asarray(found)
