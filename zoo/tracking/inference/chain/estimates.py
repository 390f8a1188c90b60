"""What the stages of prediction pass on: the instances that were found in frames."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

import cv2
import numpy as np

from components.data.media.resize import Crop
from registry.instances import Instances
from registry.type_aliases import Array


@dataclass(frozen=True, slots=True)
class WindowMask:
    """The mask of an instance, as a PNG file that is stretched over a window of its frame."""

    png: bytes
    window: Crop

    @classmethod
    def of_pixels(cls, pixels: Array, window: Crop) -> WindowMask:
        """Return that of pixels (h, w) bool."""
        encoded = cv2.imencode(".png", pixels.astype(np.uint8), (cv2.IMWRITE_PNG_BILEVEL, 1))[1]
        return cls(encoded.tobytes(), window)

    def shift(self, x: int, y: int) -> WindowMask:
        """Return the mask with its window moved by so many pixels."""
        left, top, width, height = self.window
        return WindowMask(self.png, (left + x, top + y, width, height))

    def to_pixels(self) -> Array:
        """Return the pixels (h, w) bool."""
        return np.array(cv2.imdecode(np.frombuffer(self.png, np.uint8), cv2.IMREAD_GRAYSCALE), bool)


@dataclass(frozen=True, slots=True, eq=False)
class Estimates:
    """The M instances of T consecutive frames, sorted by frame and then by descending score.

    Attributes:
        counts: (T,) int, the number of instances in each frame.
        scores: (M,), the score of each instance.
        sides: (M,), the side of each crop in pixels.
        peaks: (M, K, P, 3), P candidates for each keypoint: x and y in pixels, and a score, which
            is NaN if the model has none. The first is the model's point; absent ones are NaN.
        appearance: (M, D), as in ``Instances``; None unless a tracker needs it.
        masks: (M,), a `WindowMask` for each instance, if the model gives any.
    """

    counts: Array
    scores: Array
    sides: Array
    peaks: Array
    appearance: Array | None = None
    masks: Array | None = None

    @classmethod
    def of_frame(cls, scores: Array, sides: Array, peaks: Array) -> Estimates:
        """Return the estimates of a single frame."""
        return cls(np.array([len(scores)]), scores, sides, peaks)

    def shift(self, x: int, y: int) -> Estimates:
        """Return the estimates with their points and masks moved by so many pixels."""
        masks = self.masks
        if masks is not None:
            masks = np.array([each.shift(x, y) for each in masks], object)
        return replace(self, peaks=self.peaks + np.array([x, y, 0], np.float32), masks=masks)

    @classmethod
    def concatenate(cls, parts: Iterable[Estimates]) -> Estimates:
        """Join those of consecutive runs of frames, without masks; there must be at least one."""
        fields = zip(*((p.counts, p.scores, p.sides, p.peaks, p.appearance) for p in parts))
        return cls(*(np.concatenate(arrays) for arrays in fields if arrays[0] is not None))

    def take_frames(self, first: int, step: int) -> Estimates:
        """Return the estimates of every ``step``-th frame, from the index ``first`` on."""
        if step == 1 and not first:
            return self
        rows = (self.frames >= first) & ((self.frames - first) % step == 0)
        return replace(self.select(rows), counts=self.counts[first::step])

    def head(self, num_frames: int) -> Estimates:
        """Return the estimates of the first frames."""
        return replace(self.select(self.frames < num_frames), counts=self.counts[:num_frames])

    def select(self, rows: Array) -> Estimates:
        """Return all frames, with only those instances that a mask (M,) selects."""
        if rows.all():
            return self
        return Estimates(
            np.bincount(self.frames[rows], minlength=len(self.counts)),
            self.scores[rows],
            self.sides[rows],
            self.peaks[rows],
            None if self.appearance is None else self.appearance[rows],
            None if self.masks is None else self.masks[rows],
        )

    @property
    def frames(self) -> Array:
        """(M,) int, the index of each instance's frame."""
        return np.repeat(np.arange(len(self.counts)), self.counts)

    @property
    def xy(self) -> Array:
        """(M, K, 2), the model's points in pixels."""
        return self.peaks[:, :, 0, :2]

    @property
    def keypoint_scores(self) -> Array:
        """(M, K), the scores of the model's points."""
        return self.peaks[:, :, 0, 2]

    def to_instances(self, fps: float | None = None, first_frame: int = 0) -> Instances:
        """Return what a tracker takes."""
        frames = first_frame + self.frames
        return Instances(frames, self.xy, self.keypoint_scores, self.sides, fps, self.appearance)
