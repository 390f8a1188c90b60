"""``animate --crop``: the windows that follow a video's subject, and find it in a picture."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path

import cv2
import numpy as np

from components.data.media.displayed import iter_displayed
from components.data.media.resize import DEFAULT_CROP_SCALE, Crop, fit_image
from components.data.media.transparency import Colour
from components.data.motion.autocrop import autocrop
from components.data.motion.blobs import mask_blobs
from components.data.motion.foreground import downscale, subtract_background
from registry.framing import WHITE
from registry.image_size import ImageSize
from registry.runtime.progress import write_line
from zoo.rendering.canvas import Canvas, window_around
from zoo.rendering.display_aspect import Image


class SubjectWindows:
    """The square windows around the moving subject of a video, as ``prepare video`` places them.

    Where no subject is visible, the window stays where it was.

    Args:
        path: video, GIF or folder of images.
        fps: its frames per second.
        crop_scale: side of a window in lengths of its subject; None for the default.
        background: the colour behind transparent pixels; None for the stored ones.

    Raises:
        ValueError: no subject moves through the video, or several at a time.
    """

    def __init__(
        self, path: Path, fps: float, crop_scale: float | None, background: Colour | None = WHITE
    ) -> None:
        found = autocrop(
            lambda: iter_displayed(path, set(), background), fps, crop_scale or DEFAULT_CROP_SCALE
        )
        if found.crops is None:
            raise ValueError(
                f"--crop finds no subject to follow in '{path}': {' '.join(found.notes)} Leave "
                "out --crop."
            )
        crops = sorted(found.crops, key=lambda crop: crop.start)
        if any(a.start + len(a.boxes) > b.start for a, b in pairwise(crops)):
            raise ValueError(
                f"--crop follows one subject, but several move at a time in '{path}'. Give a video "
                "of one."
            )
        for note in found.notes:
            write_line(f"{path}: {note}")
        self._boxes = np.tile(crops[0].boxes[0], (found.frames, 1))
        for crop in crops:
            self._boxes[crop.start :] = crop.boxes[-1]
            self._boxes[crop.start : crop.start + len(crop.boxes)] = crop.boxes
        self._scene, self._threshold = found.scene, found.threshold
        self._shape = next(iter_displayed(path, set())).shape

    def window(self, number: int) -> Crop:
        """Return the window (left, top, width, height) of a frame."""
        left, top, width, height = self._boxes[number].tolist()
        return window_around((left + width / 2, top + height / 2), (width, height))

    def cut(self, number: int, frame: Image, side: ImageSize) -> Image:
        """Return the window of a frame as (side, side, 3)."""
        return fit_image(frame, side, crop=self.window(number), border=cv2.BORDER_REPLICATE)[0]

    def find(self, picture: Image) -> Canvas:
        """Return a picture of the video's scene, with the window around its subject.

        Raises:
            ValueError: the picture shows another scene, or no subject.
        """
        window = self.window(0)
        if picture.shape == self._shape and not np.ptp(self._boxes, axis=0).any():
            return Canvas(picture, window, cv2.BORDER_REPLICATE)
        if picture.shape == self._shape and self._scene is not None:
            small = downscale(picture)
            scale = picture.shape[1] / small.shape[1]
            blobs = mask_blobs(subtract_background(small, self._scene, self._threshold).mask)
            if blobs and scale * max(blobs[0].width, blobs[0].height) < 1.5 * window[2]:
                centre = scale * (blobs[0].x + 0.5), scale * (blobs[0].y + 0.5)
                return Canvas(picture, window_around(centre, window[2:]), cv2.BORDER_REPLICATE)
        raise ValueError(
            "--crop finds the subject only in a picture of the video's own scene and size. Say "
            "where it is with --box LEFT TOP WIDTH HEIGHT: a square somewhat wider than it is long."
        )

    def destination(self, number: int, canvas: Canvas, initial: int | None) -> Sequence[float]:
        """Return where the centre of a canvas's window goes in a frame, (x, y) in its pixels.

        Args:
            number: the frame.
            canvas: of the source.
            initial: the frame in which the subject is where the source has it; it then travels
                as far as the video's, in its own lengths. None: to the same part of the picture.
        """
        centre = _centre(self.window(number))
        if initial is None:
            return list(centre * canvas.picture.shape[1::-1] / self._shape[1::-1])
        start = self.window(initial)
        return list(
            _centre(canvas.window) + (centre - _centre(start)) * canvas.window[2] / start[2]
        )


def _centre(window: Crop) -> np.ndarray:
    return np.add(window[:2], np.divide(window[2:], 2))
