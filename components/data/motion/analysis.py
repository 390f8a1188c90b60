"""Measure a recording for the subject finders: its camera motion, cuts and letterbox bars."""

from bisect import bisect_right
from collections import deque
from collections.abc import Iterator
from functools import cached_property
from itertools import pairwise

import numpy as np

from components.data.media.frame_cache import FrameCache
from components.data.media.grayscale import expand_gray
from components.data.media.recording import Recording
from components.data.motion.camera import (
    MAX_STATIC_SHIFT,
    MAX_STATIC_STEP,
    camera_motion,
    estimate_homography,
    keeps_its_scene,
    typical_shift,
)
from components.data.motion.cuts import CutDetector, are_photographs, find_picture
from components.data.motion.foreground import downscale, sample_frames
from components.data.motion.lighting import equalize_brightness
from registry.runtime.progress import track_progress
from registry.subjects import Box, Camera
from registry.type_aliases import Array

NUM_STEP_PAIRS = 8  # pairs of consecutive frames that are compared; up to twice as many
SLOW_PAN_FRAMES = 12  # frame gap at which a pan shows that is too slow for consecutive frames
STEP_PERCENTILE = 75
NUM_BAR_FRAMES = 16
MAX_BLANK_RANGE = 12  # grey levels between the darkest and the brightest pixel of a blank frame


def analyze(recording: Recording) -> Analysis:
    """Return the analysis of a recording. The first call reads all frames; later ones reuse it."""
    if not isinstance(analysis := recording.analysis, Analysis):
        analysis = recording.analysis = Analysis(recording)
    return analysis


class DownscaledFrames:
    """The downscaled frames (h, w, 3) uint8 of a recording, for one pass after another.

    The first pass stores them in a `FrameCache`. If they do not fit, every pass reads them again.

    Attributes:
        scale: original pixels per downscaled pixel; known after the first frame.
        has_one_size: whether all original frames that were read so far have the same size.
    """

    def __init__(self, recording: Recording) -> None:
        self.scale = 1.0
        self.has_one_size = True
        self._recording = recording
        self._cache = FrameCache()

    def __iter__(self) -> Iterator[Array]:
        return map(expand_gray, self.iter_gray_or_rgb())

    def iter_gray_or_rgb(self) -> Iterator[Array]:
        """Yield the frames; gray ones may be (h, w)."""
        return self._cache.read_through(self._iter_downscaled())

    def close(self) -> None:
        """Delete the temporary file."""
        self._cache.close()

    def _iter_downscaled(self) -> Iterator[Array]:
        first_size = None
        for frame in self._recording.iter_gray_or_rgb():
            first_size = first_size or frame.shape[:2]
            self.has_one_size &= frame.shape[:2] == first_size
            small = downscale(frame)
            self.scale = frame.shape[1] / small.shape[1]
            yield small


class Analysis:
    """What one pass over the downscaled frames of a recording tells about its camera and shots.

    Get it from `analyze`, and close it when the search is over.

    Attributes:
        camera: whether it moves, and where the cuts are.
        small: the downscaled frames.
        samples: evenly spaced downscaled frames (N, h, w, 3), equalized in brightness. They end
            before the first frame of another size.
        picture: the rows and columns of a downscaled frame inside its letterbox bars, if any.
        blank_frames: the numbers of the frames that are uniformly black, white or grey.
    """

    def __init__(self, recording: Recording) -> None:
        self.blank_frames: set[int] = set()
        self._num_frames = 0
        self._triples: list[tuple[Array, Array, Array]] = []  # an earlier frame, and two in a row
        self._cuts = CutDetector()
        self.small = DownscaledFrames(recording)
        try:
            samples, _ = sample_frames(self._iter_measured())
        except BaseException:
            self.close()
            raise
        self.picture = slice(0, None), slice(0, None)
        if self._num_frames and self.has_one_size:
            self.picture = find_picture(list(samples[:: max(len(samples) // NUM_BAR_FRAMES, 1)]))
        self.samples = equalize_brightness(samples) if self._num_frames else samples
        self.camera = self._classify_camera() if self._num_frames else Camera()

    @property
    def has_one_size(self) -> bool:
        """Whether all frames have the same size."""
        return self.small.has_one_size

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
        return [range(*ends) for ends in pairwise((0, *self.camera.cuts, self._num_frames))]

    def get_shot(self, number: int) -> range:
        """Return the shot of a frame."""
        return self.shots[bisect_right(self.camera.cuts, number)]

    @cached_property
    def distinct_frames(self) -> list[int]:
        """The numbers of the frames that do not just repeat their predecessor."""
        cuts = set(self.camera.cuts)
        return [t for t in range(self._num_frames) if t in cuts or not self._cuts.is_repeat(t)]

    @cached_property
    def camera_steps(self) -> Array:
        """The homographies (T, 3, 3) that take the background from each frame's predecessor to it.

        They map pixels of the original frames, whose centres are at integers. One is NaN for the
        first frame, after a cut, and where the frames cannot be aligned.
        """
        steps = np.full((self._num_frames, 3, 3), np.nan)
        pictures = (frame[self.picture] for frame in self.small)
        pairs = track_progress(pairwise(pictures), self._num_frames - 1, "following the camera")
        for t, pair in enumerate(pairs, 1):
            if t not in self.camera.cuts and (step := estimate_homography(*pair)) is not None:
                steps[t] = step
        scale = self.small.scale
        offset = (scale - 1) / 2
        top, left = (scale * lines.start + offset for lines in self.picture)
        enlarge = np.array([[scale, 0, left], [0, scale, top], [0, 0, 1]])
        return np.asarray(enlarge @ steps @ np.linalg.inv(enlarge))

    def _iter_measured(self) -> Iterator[Array]:
        """Yield the downscaled frames, and collect cuts, blank frames and pairs to align."""
        recent: deque[Array] = deque(maxlen=SLOW_PAN_FRAMES)
        stride = 1
        num_distinct = 0
        for frame in track_progress(self.small.iter_gray_or_rgb(), None, "reading"):
            self._num_frames += 1
            if not self.has_one_size:
                continue
            yield frame
            if np.ptp(frame) <= MAX_BLANK_RANGE:
                self.blank_frames.add(self._num_frames - 1)
            self._cuts.update(frame)
            if self._cuts.is_repeat(self._num_frames - 1):
                continue
            num_distinct += 1
            if recent and num_distinct % stride == 0:
                self._triples.append((recent[0], recent[-1], frame))
                if len(self._triples) == 2 * NUM_STEP_PAIRS:
                    self._triples = self._triples[::2]
                    stride *= 2
            recent.append(frame)

    def _classify_camera(self) -> Camera:
        cuts = tuple(self._cuts.frames)
        if not self.has_one_size or are_photographs(len(cuts), self._num_frames - 1):
            return Camera(cuts=range(1, self._num_frames), takes_photographs=True)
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
