"""Find the cuts of a recording, and tell a recording from unrelated photographs."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

import cv2
import numpy as np

from components.data.media.grayscale import expand_gray
from components.data.media.resize import resize_by_halving
from components.data.motion.camera import estimate_alignment
from components.data.motion.foreground import MIN_CONTRAST, downscale
from registry.type_aliases import Array

LAYOUT_SIZE, DETAIL_SIZE = 24, 48  # sides of the two thumbnails by which frames are compared
LUMA = np.array([0.299, 0.587, 0.114], np.float32)
MIN_DEVIATION = 4.0  # grey levels; a plainer frame is dark or blank, and belongs to no shot
MAX_CORRELATION = 0.7  # of the layouts before and after a cut; it ignores changes of light
MIN_CHANGED_SHARE = 0.4  # of their pixels; a subject that jumps leaves most as they were
MIN_BRIGHTNESS_STEP = 4  # grey levels; two plain scenes differ in little else
MAX_DETAIL_CORRELATION = 0.5  # before and after a cut, at the best shift
DETAIL_BLUR = 4.0  # pixels of a thumbnail; many scenes share what is coarser, as sky over ground
MAX_PAN = 6  # pixels of a thumbnail, by which the details are shifted
MIN_PHOTOGRAPH_CUTS = 0.5  # of the pairs of consecutive images; with more, they are no recording
NUM_SAMPLED_PAIRS = 24


class _Thumbnails(NamedTuple):
    frame: Array
    detail: Array
    layout: Array


class CutDetector:
    """A cut is where most of the image changes, and neither the camera nor the light explains that.

    Attributes:
        frames: those that begin a new shot.
    """

    def __init__(self) -> None:
        self.frames: list[int] = []
        self._count = 0
        self._previous: _Thumbnails | None = None

    def update(self, frame: Array) -> None:
        """Take the next frame, (H, W, 3) or (H, W) uint8."""
        self._count += 1
        detail = expand_gray(resize_by_halving(frame, DETAIL_SIZE, DETAIL_SIZE)).astype(np.float32)
        gray = detail @ LUMA  # a camera may turn to gray
        layout = cv2.resize(gray, (LAYOUT_SIZE, LAYOUT_SIZE), interpolation=cv2.INTER_AREA)
        if layout.std() < MIN_DEVIATION:
            return
        current = _Thumbnails(frame, detail, layout)
        if self._previous is not None and _changes_scene(self._previous, current):
            self.frames.append(self._count - 1)
        self._previous = current


def is_cut(earlier: Array, later: Array) -> bool:
    """Return whether `CutDetector` finds a cut between two frames."""
    detector = CutDetector()
    detector.update(earlier)
    detector.update(later)
    return bool(detector.frames)


def are_photographs(num_cuts: int, num_pairs: int) -> bool:
    """Return whether images are unrelated, given the cuts in pairs of consecutive ones."""
    return num_cuts >= MIN_PHOTOGRAPH_CUTS * num_pairs


def sample_cuts(read: Callable[[int], Array], indices: range) -> tuple[int, int]:
    """Return the number of cuts in a sample of consecutive images, and that of its pairs."""
    starts = indices[: -1 : max(len(indices) // NUM_SAMPLED_PAIRS, 1)]
    return sum(is_cut(read(t), read(t + 1)) for t in starts), len(starts)


def _changes_scene(earlier: _Thumbnails, later: _Thumbnails) -> bool:
    if not _changes_mostly(earlier.layout, later.layout):
        return False
    if _correlate_details(earlier.detail, later.detail) >= MAX_DETAIL_CORRELATION:
        return False
    first, second = (expand_gray(downscale(each.frame)) for each in (earlier, later))
    return first.shape != second.shape or estimate_alignment(first, second) is None


def _changes_mostly(first: Array, second: Array) -> bool:
    difference = first - second
    step = np.median(difference)
    if abs(step) > MIN_BRIGHTNESS_STEP:
        return True
    if (np.abs(difference - step) > MIN_CONTRAST).mean() <= MIN_CHANGED_SHARE:
        return False
    roots = [_signed_root(each - each.mean()) for each in (first, second)]
    correlation = np.vdot(*roots) / (np.linalg.norm(roots[0]) * np.linalg.norm(roots[1]))
    return bool(correlation <= MAX_CORRELATION)


def _correlate_details(earlier: Array, later: Array) -> float:
    details = (x - cv2.GaussianBlur(x, (0, 0), DETAIL_BLUR) for x in (earlier, later))
    first, second = map(_signed_root, details)
    middle = second[MAX_PAN:-MAX_PAN, MAX_PAN:-MAX_PAN]
    return float(cv2.matchTemplate(first, middle, cv2.TM_CCORR_NORMED).max())


def _signed_root(contrast: Array) -> Array:
    """Compress contrasts, so that a bright subject in one place does not outweigh the scene."""
    return np.asarray(np.sign(contrast) * np.sqrt(np.abs(contrast)))
