"""Find the cuts of a recording, from its downscaled frames."""

from __future__ import annotations

import cv2
import numpy as np

from components.data.media.grayscale import expand_gray
from components.data.motion.camera import estimate_alignment
from components.data.motion.foreground import MIN_CONTRAST
from registry.type_aliases import Array

THUMBNAIL_SIZE = (24, 24)
LUMA = np.array([0.299, 0.587, 0.114], np.float32)
MIN_DEVIATION = 4.0  # grey levels; a plainer frame is dark or blank, and belongs to no shot
MAX_CORRELATION = 0.7  # of the thumbnails before and after a cut; it ignores changes of light
MIN_CHANGED_SHARE = 0.4  # of their pixels; a subject that jumps leaves most as they were


class CutDetector:
    """A cut is where most of the image changes, and no motion of the camera explains that.

    Attributes:
        frames: those that begin a new shot.
    """

    def __init__(self) -> None:
        self.frames: list[int] = []
        self._count = 0
        self._previous: tuple[Array, Array] | None = None

    def update(self, frame: Array) -> None:
        """Take the next frame, (h, w, 3) or (h, w) uint8."""
        self._count += 1
        thumbnail = cv2.resize(frame[::2, ::2], THUMBNAIL_SIZE, interpolation=cv2.INTER_AREA)
        thumbnail = expand_gray(thumbnail).astype(np.float32) @ LUMA  # a camera may turn to gray
        thumbnail -= thumbnail.mean()
        if thumbnail.std() < MIN_DEVIATION:
            return
        if self._previous is not None and _differ(self._previous[1], thumbnail):
            pair = expand_gray(self._previous[0]), expand_gray(frame)
            if estimate_alignment(*pair) is None:
                self.frames.append(self._count - 1)
        self._previous = frame, thumbnail


def _differ(first: Array, second: Array) -> bool:
    # roots, so that a bright subject in the same place does not outweigh the background
    roots = [np.sign(each) * np.sqrt(np.abs(each)) for each in (first, second)]
    correlation = np.vdot(*roots) / (np.linalg.norm(roots[0]) * np.linalg.norm(roots[1]))
    if correlation > MAX_CORRELATION:
        return False
    difference = first - second
    difference -= np.median(difference)
    return bool((np.abs(difference) > MIN_CONTRAST).mean() > MIN_CHANGED_SHARE)
