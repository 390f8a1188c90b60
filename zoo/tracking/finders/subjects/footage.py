"""A recording as a subject finder gets it; one pass over its frames measures the camera."""

from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from copy import copy
from functools import cached_property
from itertools import pairwise
from pathlib import Path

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
from components.data.motion.cuts import CutDetector, are_photographs, find_picture
from components.data.motion.foreground import sample_frames
from components.data.motion.frame_cache import DownscaledFrames
from components.data.motion.lighting import equalize_brightness
from registry.runtime.progress import track_progress
from registry.subject_selection import Selection
from registry.subjects import Box, Camera, Prompt
from registry.type_aliases import Array

NUM_STEP_PAIRS = 8  # pairs of consecutive frames that are compared; up to twice as many
SLOW_PAN_FRAMES = 12  # between two frames that show a pan which consecutive ones hide
STEP_PERCENTILE = 75
NUM_BAR_FRAMES = 16
MAX_BLANK_RANGE = 12  # grey levels between the darkest and the brightest pixel of a blank frame


class Footage:
    """A video or a folder of frames, with what has been measured of it.

    Each iteration over it yields the frames (H, W, 3) uint8 RGB; photographs may differ in size.
    Whoever makes it must close it.

    Args:
        read: returns a new iterator over the frames, (H, W, 3) uint8 RGB or (H, W) gray.
        fps: frames per second.
        crop_scale: side of a crop in lengths of its subject.
        prompt: where the user has pointed, or all that they have said of the subjects.
        path: of the recording, if it is a file or a folder.

    Attributes:
        selection: all that the user has said of the subjects.
        num_frames: 0 if none can be read.
        camera: whether it moves, and where the cuts are.
        small: the downscaled frames.
        samples: evenly spaced ones of these (N, h, w, 3), of equal brightness; those of the first
            frame's size only.
        picture: the rows and columns of a downscaled frame that lie within its bars, if any.
        has_one_size: whether all frames have the same size.
        blank_frames: the numbers of those that are all black, white or grey.
        work_dir: a folder, perhaps not yet made, in which a finder may keep what lets an
            interrupted search resume; None if there is none.

    Raises:
        ValueError: the prompt is not within a frame.
    """

    work_dir: Path | None = None

    def __init__(
        self,
        read: Callable[[], Iterable[Array]],
        fps: float,
        crop_scale: float = DEFAULT_CROP_SCALE,
        prompt: Prompt | Selection | None = None,
        path: Path | None = None,
    ) -> None:
        self.fps = fps
        self.crop_scale = crop_scale
        self.path = path
        if isinstance(prompt, Prompt):
            prompt = Selection({1: [prompt]})
        self.selection = Selection() if prompt is None else prompt
        self._read = read
        self.num_frames, self.has_one_size = 0, True
        self.blank_frames: set[int] = set()
        self._triples: list[tuple[Array, Array, Array]] = []  # an earlier frame, and two in a row
        self._cuts = CutDetector()
        self.small = DownscaledFrames(self._iter_checked)
        try:
            samples, _ = sample_frames(self._iter_surveyed())
            self._check_prompt_frame()
        except BaseException:
            self.close()
            raise
        self.picture = slice(0, None), slice(0, None)
        if self.num_frames and self.has_one_size:
            self.picture = find_picture(list(samples[:: max(len(samples) // NUM_BAR_FRAMES, 1)]))
        self.samples = equalize_brightness(samples) if self.num_frames else samples
        self.camera = self._judge_camera() if self.num_frames else Camera()

    def __iter__(self) -> Iterator[Array]:
        return map(expand_gray, self._read())

    @property
    def prompt(self) -> Prompt | None:
        """The first point or box of the selection."""
        return next(iter(self.selection.all_prompts), None)

    def with_prompt(self, prompt: Prompt) -> Footage:
        """Return the same recording with only this prompt; it need not be closed."""
        other = copy(self)
        other.selection = Selection({1: [prompt]})
        return other

    @property
    def picture_box(self) -> Box:
        """The box of `picture` in pixels of the original frames."""
        rows, columns = self.picture
        height, width = self.picture_samples.shape[1:3]
        scale = self.small.scale
        return scale * columns.start, scale * rows.start, scale * width, scale * height

    def close(self) -> None:
        """Delete the temporary file of the downscaled frames."""
        self.small.close()

    @property
    def picture_samples(self) -> Array:
        """The `samples` without their bars."""
        rows, columns = self.picture
        return self.samples[:, rows, columns]

    @cached_property
    def shots(self) -> list[range]:
        """The frames from each cut to the next."""
        return [range(*ends) for ends in pairwise((0, *self.camera.cuts, self.num_frames))]

    def get_shot(self, number: int) -> range:
        """Return the shot of a frame."""
        return self.shots[bisect_right(self.camera.cuts, number)]

    @cached_property
    def distinct_frames(self) -> list[int]:
        """The numbers of the frames that do not just repeat their predecessor."""
        cuts = set(self.camera.cuts)
        return [t for t in range(self.num_frames) if t in cuts or not self._cuts.is_repeat(t)]

    @cached_property
    def camera_steps(self) -> Array:
        """The homographies (T, 3, 3) that take the background from each frame's predecessor to it.

        They map pixels of the original frames, whose centres are at integers. One is NaN for the
        first frame, after a cut, and where the frames cannot be aligned.
        """
        steps = np.full((self.num_frames, 3, 3), np.nan)
        pictures = (frame[self.picture] for frame in self.small)
        pairs = track_progress(pairwise(pictures), self.num_frames - 1, "following the camera")
        for t, pair in enumerate(pairs, 1):
            if t not in self.camera.cuts and (step := estimate_homography(*pair)) is not None:
                steps[t] = step
        scale, offset = self.small.scale, (self.small.scale - 1) / 2
        top, left = (scale * lines.start + offset for lines in self.picture)
        enlarge = np.array([[scale, 0, left], [0, scale, top], [0, 0, 1]])
        return np.asarray(enlarge @ steps @ np.linalg.inv(enlarge))

    def _iter_checked(self) -> Iterator[Array]:
        first_size = None
        for t, frame in enumerate(self._read()):
            first_size = first_size or frame.shape[:2]
            self.has_one_size &= frame.shape[:2] == first_size
            for prompt in self.selection.all_prompts:
                if t == prompt.frame:
                    _check_inside(prompt, frame)
            yield frame

    def _iter_surveyed(self) -> Iterator[Array]:
        """Yield the downscaled frames, and collect what tells of the camera."""
        recent: deque[Array] = deque(maxlen=SLOW_PAN_FRAMES)
        stride, num_distinct = 1, 0
        for frame in track_progress(self.small.iter_gray_or_rgb(), None, "reading"):
            self.num_frames += 1
            if not self.has_one_size:
                continue
            yield frame
            if np.ptp(frame) <= MAX_BLANK_RANGE:
                self.blank_frames.add(self.num_frames - 1)
            self._cuts.update(frame)
            if self._cuts.is_repeat(self.num_frames - 1):
                continue
            num_distinct += 1
            if recent and num_distinct % stride == 0:
                self._triples.append((recent[0], recent[-1], frame))
                if len(self._triples) == 2 * NUM_STEP_PAIRS:
                    self._triples, stride = self._triples[::2], 2 * stride
            recent.append(frame)

    def _judge_camera(self) -> Camera:
        cuts = tuple(self._cuts.frames)
        if not self.has_one_size or are_photographs(len(cuts), self.num_frames - 1):
            return Camera(cuts=range(1, self.num_frames), takes_photographs=True)
        samples = self.picture_samples
        shift = camera_motion(samples)
        if shift > MAX_STATIC_SHIFT or keeps_its_scene(samples):
            return Camera(moves=shift > MAX_STATIC_SHIFT, shift=shift, cuts=cuts)
        # A fast or a long pan leaves distant frames nothing in common, so compare nearer ones.
        triples = [[expand_gray(each[self.picture]) for each in triple] for triple in self._triples]
        neighbours = list(pairwise(samples))
        for pairs, limit in (
            ([(previous, frame) for _, previous, frame in triples], MAX_STATIC_STEP),
            ([(earlier, frame) for earlier, _, frame in triples], MAX_STATIC_SHIFT),
            (neighbours[:: max(len(neighbours) // NUM_STEP_PAIRS, 1)], MAX_STATIC_SHIFT),
        ):
            if (step := typical_shift(pairs, STEP_PERCENTILE)) > limit:
                return Camera(moves=True, shift=max(shift, step), cuts=cuts)
        return Camera(shift=shift, cuts=cuts)

    def _check_prompt_frame(self) -> None:
        last = max((prompt.frame for prompt in self.selection.all_prompts), default=0)
        if 0 < self.num_frames <= last:
            raise ValueError(
                f"the subject is given in frame {last}, but the last frame is "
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
