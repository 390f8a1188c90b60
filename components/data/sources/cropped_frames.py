"""The frames of another source, each cut to a square around its subject."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import cv2
import numpy as np

from components.data.media.resize import Crop, fit_affine, fit_image, to_normalized
from components.data.motion.windows import detection_window, interpolate_boxes
from registry.data.loader import evenly_spaced
from registry.image_size import ImageSize
from registry.runtime.progress import track_progress
from registry.type_aliases import Array

Place = tuple[int, int]  # a clip, and a frame of it
FindSquare = Callable[[Array], Array | None]  # from a picture to x, y and side, in its pixels

MAX_KEYFRAMES = 300  # of all clips together, since a finder takes about half a second for each
KEYFRAME_INTERVAL = 12  # frames
MAX_CACHED_BYTES = 2**31


class CroppedFrames:
    """Stands in for ``FileFrames`` or ``FrameStore``; a crop has the resolution of its original.

    Args:
        source: has ``picture(clip, t)``. All that does not depend on the crop is read from it.
        squares: x and y of the centre, and the side, in the pixels of each frame's picture. Other
            frames are padded to a square.
        image_size: of the crops.
    """

    def __init__(self, source: Any, squares: Mapping[Place, Array], image_size: ImageSize) -> None:
        self.source = source
        self._squares = squares
        self._image_size = image_size
        self._cache: dict[Place, Array] = {}

    def __getattr__(self, name: str) -> Any:
        if name == "source":  # while it is copied or unpickled
            raise AttributeError(name)
        return getattr(self.source, name)

    def _window(self, clip: int, t: int) -> Crop:
        width, height = self.source.picture_size(clip, t)
        whole = (width - 1) / 2, (height - 1) / 2, max(width, height)
        x, y, side = self._squares.get((clip, t), whole)
        return detection_window((float(x), float(y)), float(side))

    def image(self, clip: int, t: int) -> Array:
        """Return a crop (H, W, 3), uint8 RGB; beyond the picture, its border is repeated."""
        if (image := self._cache.get((clip, t))) is None:
            picture, window = self.source.picture(clip, t), self._window(clip, t)
            image = fit_image(picture, self._image_size, "stretch", window, cv2.BORDER_REPLICATE)[0]
            if len(self._cache) * image.nbytes < MAX_CACHED_BYTES:
                self._cache[clip, t] = image
        return image.copy()

    def share(self, clip: int, t: int) -> float:
        """Return the side of a crop, divided by the longer side of its picture."""
        return float(self._window(clip, t)[2] / max(self.source.picture_size(clip, t)))

    def size(self, clip: int, t: int) -> Array:
        """Return width and height (2,) float32 of a crop, in original pixels."""
        return np.full(2, self.share(clip, t) * self.source.size(clip, t).max(), np.float32)

    def points(self, clip: int, t: int) -> tuple[Array, Array]:
        """Return the keypoints (J, 2) of a frame in its crop, and which are annotated (J,)."""
        xy, annotated = self.source.points(clip, t)
        size = self.source.picture_size(clip, t)
        pixels = (xy + 1) * size / 2 - 0.5
        return to_normalized(pixels, fit_affine(size, crop=self._window(clip, t))), annotated


def find_in_frames(source: Any, places: Sequence[Place], find: FindSquare) -> dict[Place, Array]:
    """Return the square (3,) of each of some frames that shows a subject."""
    shown: Iterable[Place] = track_progress(places, len(places), "finding the subject", "pictures")
    squares = {place: find(source.picture(*place)) for place in shown}
    return {place: square for place, square in squares.items() if square is not None}


def find_in_clips(source: Any, find: FindSquare) -> dict[Place, Array]:
    """Return a square (3,) for each frame whose nearest keyframe shows a subject.

    The squares of keyframes are interpolated, so that the crops move smoothly.
    """
    lengths = source.lengths.tolist()
    interval = max(KEYFRAME_INTERVAL, sum(lengths) // MAX_KEYFRAMES)
    keyframes = [evenly_spaced(length, max(length // interval, 1)) for length in lengths]
    places = [(clip, t) for clip, times in enumerate(keyframes) for t in times]
    clips: dict[int, Array] = {}
    for (clip, t), square in find_in_frames(source, places, find).items():
        clips.setdefault(clip, np.full((lengths[clip], 3), np.nan))[t] = square
    squares: dict[Place, Array] = {}
    for clip, found in clips.items():
        is_found = np.isfinite(found[keyframes[clip], 0])
        is_shown = np.interp(np.arange(len(found)), keyframes[clip], is_found) >= 0.5
        interpolated = interpolate_boxes(found)
        squares |= {(clip, t): interpolated[t] for t in np.flatnonzero(is_shown).tolist()}
    return squares


def list_stretches(places: Iterable[Place]) -> dict[int, list[range]]:
    """Return, by clip, the runs of consecutive frames among some places."""
    stretches: dict[int, list[range]] = {}
    for clip, t in sorted(places):
        runs = stretches.setdefault(clip, [])
        start = runs.pop().start if runs and runs[-1].stop == t else t
        runs.append(range(start, t + 1))
    return stretches
