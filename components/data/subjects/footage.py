"""A recording as a subject finder gets it; one pass over its frames measures the camera."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import cached_property
from itertools import pairwise

import numpy as np

from components.data.media.grayscale import expand_gray
from components.data.media.resize import DEFAULT_CROP_SCALE
from components.data.motion.camera import (
    MAX_STATIC_SHIFT,
    MAX_STATIC_STEP,
    camera_motion,
    estimate_homography,
    keeps_its_scene,
    typical_shift,
)
from components.data.motion.cuts import CutDetector
from components.data.motion.foreground import sample_frames
from components.data.motion.frame_cache import DownscaledFrames
from components.data.motion.lighting import equalize_brightness
from registry.runtime.progress import track_progress
from registry.subjects import Camera, Prompt
from registry.type_aliases import Array

NUM_STEP_PAIRS = 8  # pairs of consecutive frames that are compared; up to twice as many
STEP_PERCENTILE = 75
MIN_PHOTOGRAPH_CUTS = 0.5  # of the frames; with more cuts, they are no recording


class Footage:
    """A video or a folder of frames, with what has been measured of it.

    Each iteration over it yields the frames (H, W, 3) uint8 RGB; photographs may differ in size.
    Whoever makes it must close it.

    Args:
        read: returns a new iterator over the frames, (H, W, 3) uint8 RGB or (H, W) gray.
        fps: frames per second.
        crop_scale: side of a crop in lengths of its subject.
        prompt: where the user has pointed.

    Attributes:
        num_frames: 0 if none can be read.
        camera: whether it moves, and where the cuts are.
        small: the downscaled frames.
        samples: evenly spaced ones of these (N, h, w, 3), of equal brightness; those of the first
            frame's size only.
        has_one_size: whether all frames have the same size.

    Raises:
        ValueError: the prompt is not within a frame.
    """

    def __init__(
        self,
        read: Callable[[], Iterable[Array]],
        fps: float,
        crop_scale: float = DEFAULT_CROP_SCALE,
        prompt: Prompt | None = None,
    ) -> None:
        self.fps, self.crop_scale, self.prompt = fps, crop_scale, prompt
        self._read = read
        self.num_frames, self.has_one_size = 0, True
        self._pairs: list[tuple[Array, Array]] = []
        self._cuts = CutDetector()
        self.small = DownscaledFrames(self._iter_checked)
        try:
            samples, _ = sample_frames(self._iter_surveyed())
            self._check_prompt_frame()
        except BaseException:
            self.close()
            raise
        self.samples = equalize_brightness(samples) if self.num_frames else samples
        self.camera = self._judge_camera() if self.num_frames else Camera()

    def __iter__(self) -> Iterator[Array]:
        return map(expand_gray, self._read())

    def close(self) -> None:
        """Delete the temporary file of the downscaled frames."""
        self.small.close()

    @cached_property
    def camera_steps(self) -> Array:
        """The homographies (T, 3, 3) that take the background from each frame's predecessor to it.

        They map pixels of the original frames, whose centres are at integers. One is NaN for the
        first frame, after a cut, and where the frames cannot be aligned.
        """
        steps = np.full((self.num_frames, 3, 3), np.nan)
        pairs = track_progress(pairwise(self.small), self.num_frames - 1, "following the camera")
        for t, pair in enumerate(pairs, 1):
            if t not in self.camera.cuts and (step := estimate_homography(*pair)) is not None:
                steps[t] = step
        scale, offset = self.small.scale, (self.small.scale - 1) / 2
        enlarge = np.array([[scale, 0, offset], [0, scale, offset], [0, 0, 1]])
        return np.asarray(enlarge @ steps @ np.linalg.inv(enlarge))

    def _iter_checked(self) -> Iterator[Array]:
        first_size = None
        for t, frame in enumerate(self._read()):
            first_size = first_size or frame.shape[:2]
            self.has_one_size &= frame.shape[:2] == first_size
            if self.prompt is not None and t == self.prompt.frame:
                _check_inside(self.prompt, frame)
            yield frame

    def _iter_surveyed(self) -> Iterator[Array]:
        """Yield the downscaled frames, and collect what tells of the camera."""
        previous, stride = None, 1
        for frame in track_progress(self.small.iter_gray_or_rgb(), None, "reading"):
            self.num_frames += 1
            if not self.has_one_size:
                continue
            if previous is not None and self.num_frames % stride == 0:
                self._pairs.append((previous, frame))
                if len(self._pairs) == 2 * NUM_STEP_PAIRS:
                    self._pairs, stride = self._pairs[::2], 2 * stride
            self._cuts.update(frame)
            previous = frame
            yield frame

    def _judge_camera(self) -> Camera:
        cuts = tuple(self._cuts.frames)
        if not self.has_one_size or len(cuts) >= MIN_PHOTOGRAPH_CUTS * (self.num_frames - 1):
            return Camera(cuts=range(1, self.num_frames), takes_photographs=True)
        shift = camera_motion(self.samples)
        # a fast camera leaves distant frames nothing in common
        pairs = ((expand_gray(first), expand_gray(second)) for first, second in self._pairs)
        step = typical_shift(pairs, STEP_PERCENTILE)
        if step > MAX_STATIC_STEP and keeps_its_scene(self.samples):
            step = 0.0
        moves = shift > MAX_STATIC_SHIFT or step > MAX_STATIC_STEP
        return Camera(moves=moves, shift=max(shift, step), cuts=cuts)

    def _check_prompt_frame(self) -> None:
        if self.prompt is not None and 0 < self.num_frames <= self.prompt.frame:
            raise ValueError(
                f"the subject is given in frame {self.prompt.frame}, but the last frame is "
                f"{self.num_frames - 1}. Frames count from 0."
            )


def _check_inside(prompt: Prompt, frame: Array) -> None:
    height, width = frame.shape[:2]
    x, y = prompt.center
    if not (0 <= x < width and 0 <= y < height):
        raise ValueError(
            f"the subject is given at ({x:g}, {y:g}), outside the frame of {width} x {height} "
            "pixels. Count x from the left and y from the top."
        )
