"""What detectors and trackers exchange: NumPy arrays in pixels of a recording's frames.

Pixel centres are at integers, and y points down. Importing this module does not load torch.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray

# A detection with this score is a subject to draw or to teach, without a look at its pose.
MIN_SUBJECT_SCORE = 0.5


@dataclass(frozen=True, slots=True, eq=False)
class Detections:
    """The N instances that a detector found in one frame, sorted by descending score.

    Attributes:
        centers: (N, 2) float32, x and y of the centre of each instance's square crop.
        sides: (N,) float32, the side of each crop.
        scores: (N,) float32 in [0, 1].

    Raises:
        ValueError: the shapes do not agree.
    """

    centers: NDArray[np.float32]
    sides: NDArray[np.float32]
    scores: NDArray[np.float32]

    def __post_init__(self) -> None:
        for name in ("centers", "sides", "scores"):
            object.__setattr__(self, name, np.asarray(getattr(self, name), np.float32))
        shapes = self.centers.shape, self.sides.shape, self.scores.shape
        if self.scores.ndim != 1 or shapes[:2] != ((len(self), 2), (len(self),)):
            raise ValueError(
                f"centers, sides and scores must have the shapes (N, 2), (N,) and (N,), not "
                f"{shapes[0]}, {shapes[1]} and {shapes[2]}."
            )

    def __len__(self) -> int:
        return len(self.scores)

    def __getitem__(self, rows: slice | NDArray[Any] | list[int]) -> Detections:
        """Return the instances that a slice, a mask or a list of indices selects."""
        return Detections(self.centers[rows], self.sides[rows], self.scores[rows])


@dataclass(frozen=True, slots=True, eq=False)
class Instances:
    """The poses of M instances, in one frame or in all frames of a recording.

    Attributes:
        frames: (M,) int64 in ascending order, the index of each instance's frame. Within a frame,
            the most confident instance comes first.
        xy: (M, K, 2) float32, the keypoints; NaN for a missing one.
        scores: (M, K) float32 in [0, 1], the score of each keypoint; NaN if the model has none.
        sides: (M,) float32, the side of the crop in which each pose was found.
        fps: the frames per second of the recording; None if unknown.
        appearance: (M, D) float32, brightness and colour on each animal's body, on a scale of 0 to
            1; NaN if unknown. None unless the tracker has ``uses_appearance``.
        anchors: (M,) int64, the individual that the user has labelled each instance as, or -1. None
            if there are no such labels, or unless the tracker has ``uses_anchors``.

    Raises:
        ValueError: the shapes do not agree, the frames are not sorted, or a side or the frame rate
            is not a positive number.
    """

    frames: NDArray[np.int64]
    xy: NDArray[np.float32]
    scores: NDArray[np.float32]
    sides: NDArray[np.float32]
    fps: float | None = None
    appearance: NDArray[np.float32] | None = None
    anchors: NDArray[np.int64] | None = None

    def __post_init__(self) -> None:
        object.__setattr__(self, "frames", np.asarray(self.frames, np.int64))
        for name in ("xy", "scores", "sides"):
            object.__setattr__(self, name, np.asarray(getattr(self, name), np.float32))
        shapes, size = (self.frames.shape, self.xy.shape, self.sides.shape), self.scores.shape
        if len(size) != 2 or shapes != (size[:1], (*size, 2), size[:1]):
            raise ValueError(
                "frames, xy, scores and sides must have the shapes (M,), (M, K, 2), (M, K) and "
                f"(M,), not {shapes[0]}, {shapes[1]}, {size} and {shapes[2]}."
            )
        for name, dtype, ndim in (("appearance", np.float32, 2), ("anchors", np.int64, 1)):
            if (given := getattr(self, name)) is not None:
                object.__setattr__(self, name, array := np.asarray(given, dtype))
                if array.ndim != ndim or len(array) != len(self):
                    raise ValueError(
                        f"{name} must have {ndim} axes, the first of {len(self)} instances, not "
                        f"the shape {array.shape}."
                    )
        if (np.diff(self.frames) < 0).any():
            raise ValueError("frames must be in ascending order. Sort the instances by frame.")
        if not (self.sides > 0).all() or not (self.fps is None or 0 < self.fps < math.inf):
            raise ValueError("sides and fps must be positive numbers.")

    def __len__(self) -> int:
        return len(self.frames)

    def __getitem__(self, rows: slice | NDArray[Any] | list[int]) -> Instances:
        """Return the instances that a slice, a mask or ascending indices select."""
        poses = self.frames[rows], self.xy[rows], self.scores[rows], self.sides[rows]
        appearance = None if self.appearance is None else self.appearance[rows]
        anchors = None if self.anchors is None else self.anchors[rows]
        return Instances(*poses, self.fps, appearance, anchors)


CUT_REASON = "a cut"  # of a `PossibleIdSwitch` at the first frame of a new shot


@dataclass(frozen=True, slots=True)
class PossibleIdSwitch:
    """A moment at which a tracker may have confused individuals.

    Attributes:
        frame: the index of the frame from which on the identities may be wrong.
        individuals: those concerned, counted from 0: two that may be swapped, or one that may be
            another animal from here on.
        reason: a few words for the user.
    """

    frame: int
    individuals: tuple[int, ...]
    reason: str


@dataclass(frozen=True, slots=True, eq=False)
class Identities:
    """Which individual each of the M instances of a recording is.

    Attributes:
        individuals: (M,) int, counted from 0; -1 discards an instance. No individual occurs twice
            in a frame.
        possible_switches: the moments that a user should proofread, the most doubtful first.
    """

    individuals: NDArray[np.int64]
    possible_switches: Sequence[PossibleIdSwitch] = ()
