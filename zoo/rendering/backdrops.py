"""The frames of a video without their subject, for the commands that draw it elsewhere."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from itertools import islice

import cv2
import numpy as np

from components.data.motion.moving_background import DISTANCES, MovingBackground, View, widen_mask
from components.data.motion.windows import draw_mask
from components.data.subjects.keyframes import shrink
from registry.subjects import SubjectTrack
from zoo.rendering.display_aspect import Image


class Backdrops:
    """Removes a subject from the frames of its track, with what their neighbours show.

    Args:
        read: returns a new iterator over all frames of the video.
        track: with masks.
        camera_moves: whether the frames have to be aligned.
    """

    def __init__(
        self, read: Callable[[], Iterable[Image]], track: SubjectTrack, camera_moves: bool
    ) -> None:
        self._read = read
        self.track = track
        self._views: dict[int, View] = {}
        self._lock = threading.Lock()  # a page answers each request in a thread of its own
        step = None if camera_moves else lambda _: np.eye(3)
        self._background = MovingBackground(self._views.__getitem__, len(track.frames), step)

    def remove_subject(self, number: int, frame: Image) -> Image | None:
        """Return this frame (H, W, 3) of the video without its subject; None if it has no mask."""
        t = number - self.track.start
        if self.track.masks[t] is None:
            return None
        near = slice(max(t - DISTANCES[-1], 0), t + DISTANCES[-1] + 1)
        size = frame.shape[1::-1]
        with self._lock:
            self._load(range(len(self.track.frames))[near])
            filled = cv2.resize(self._background.fill(t), size, interpolation=cv2.INTER_CUBIC)
            hole = cv2.resize(self._views[t].hole.astype(np.float32), size)
        return np.asarray(cv2.blendLinear(filled, frame, hole, 1 - hole))

    def _load(self, wanted: range) -> None:
        """Hold these frames of the track, and no others."""
        for t in self._views.keys() - wanted:
            del self._views[t]
        if len(self._views) == len(wanted):
            return
        for t, frame in zip(wanted, islice(self._read(), self.track.start + wanted.start, None)):
            if t in self._views:
                continue
            image = shrink(frame)
            hole = np.ones(image.shape[:2], bool)
            if (mask := self.track.masks[t]) is not None:
                hole = widen_mask(draw_mask(mask, (0, 0, *frame.shape[1::-1]), hole.shape[::-1]))
            self._views[t] = View(image, hole)
