"""Find the landmarks of one frame at a time, as a camera delivers them."""

from __future__ import annotations

from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np
from numpy.typing import NDArray

from registry.instances import Instances
from registry.tracking import start_online
from zoo.inference.instances.top_down import TopDownPredictor
from zoo.inference.predict import make_predictor
from zoo.models.model import Model

Array = NDArray[Any]

WARM_UP_SIZE = (640, 480)
NUM_WARM_UP_CALLS = 2  # ONNX Runtime plans its memory in the first, and allocates it in the second


class Poses(NamedTuple):
    """K landmarks of the N individuals of one frame, like one frame of ``Tracks``.

    Attributes:
        xy: (N, K, 2) float32, in pixels of the frame, with pixel centres at integers and y pointing
            down. NaN where an individual is absent or a point is below ``min_score``.
        confidence: (N, K) float32 in [0, 1]; NaN for absent individuals, or if the model has none.
    """

    xy: Array
    confidence: Array


class LivePredictor:
    """Finds the landmarks of one frame at a time, for closed-loop experiments.

    Call it with each frame of a camera. The points are those that :func:`zoo.predict` finds without
    decoding over time: none depends on another frame. Only the rows of several animals do: each
    keeps its row, as far as earlier frames tell. Use one object per camera, from one thread.

    The constructor does all slow work, so that the first frame takes as long as any other. On a
    CPU, light U-Nets run in ONNX Runtime if that is installed.

    Args:
        model: from ``zoo.load``, or a reference as it takes them.
        example: a frame of this camera that shows an animal. A model with a detector needs it if
            the animals have another size in pixels than in training.
        min_score, device, num_individuals: as for :func:`zoo.predict`.

    Attributes:
        names: the K landmark names.
        zoom: how many times as large as in training the detector expects the animals; 1 unless
            ``example`` showed otherwise. It may be set.

    Raises:
        ZooError, ConfigError: the model does not exist, or does not take images or these options.
        ValueError: ``example`` is no frame.

    Example:
        ``live = zoo.LivePredictor("named-mouse")``; then, for each frame,
        ``xy, confidence = live(frame)``, and ``xy[0, live.names.index("snout")]`` is x and y.
    """

    def __init__(
        self,
        model: Model | str | Path,
        *,
        example: NDArray[np.uint8] | None = None,
        min_score: float = 0.0,
        device: str | None = None,
        num_individuals: int | None = None,
    ) -> None:
        frame = None if example is None else _check_frame(example)
        predictor = make_predictor(model, device, 16, None, min_score, 0, num_individuals)
        predictor.num_peaks = 1  # the others serve only to decode over time
        predictor.select_backend(None, is_video=True)
        self._predictor = predictor
        self.names: list[str] = list(predictor.model.keypoints["names"])
        self.zoom = 1.0
        if frame is None:
            left, top, width, height = predictor.preprocess.crop or (0, 0, *WARM_UP_SIZE)
            frame = np.zeros((top + height, left + width, 3), np.uint8)
        elif isinstance(predictor, TopDownPredictor):
            self.zoom = predictor.choose_zoom([frame])
        self.reset()
        for _ in range(NUM_WARM_UP_CALLS):
            self(frame)
            predictor.check_min_score(predictor.find_peaks([frame]))  # even if none was detected
        self.reset()

    def reset(self) -> None:
        """Forget which animal has which row, as before a new trial."""
        if isinstance(predictor := self._predictor, TopDownPredictor):
            self._track = start_online(predictor.tracker, predictor.num_individuals)
            self._count = predictor.num_individuals or 1

    def __call__(self, frame: NDArray[np.uint8]) -> Poses:
        """Find the landmarks of the next frame.

        Args:
            frame: uint8, RGB (H, W, 3) or gray (H, W) or (H, W, 1), of any size. OpenCV delivers
                BGR: give ``frame[..., ::-1]``. It is neither changed nor kept.

        Returns:
            ``xy`` (N, K, 2) in pixels and ``confidence`` (N, K); see :class:`Poses`. N is 1 for a
            model of single animals, or ``num_individuals``; otherwise it grows as animals appear.

        Raises:
            ValueError: the frame is of another type or shape.
        """
        image, predictor = _check_frame(frame), self._predictor
        if isinstance(predictor, TopDownPredictor):
            [found] = predictor.find([image], self.zoom)
            best, frames = found.peaks[:, :, 0], np.zeros(len(found.sides), np.int64)
            rows = self._track(Instances(frames, best[..., :2], best[..., 2], found.sides))
            self._count = max(self._count, rows.max(initial=0) + 1)
            points = np.full((self._count, len(self.names), 3), np.nan, np.float32)
            points[rows[rows >= 0]] = best[rows >= 0]
        else:
            points = predictor.find_peaks([image])[:, :, 0]
        points[points[..., 2] < predictor.min_score, :2] = np.nan
        return Poses(points[..., :2], points[..., 2])


def _check_frame(frame: Any) -> Array:
    """Return a frame as contiguous (H, W, 3) or (H, W) uint8; raise ValueError if it is none."""
    expected = "a frame must be a NumPy array of uint8, (H, W, 3) RGB or (H, W) gray"
    if not isinstance(frame, np.ndarray):
        if frame is None:
            advice = "Check that the camera delivered one."
        elif isinstance(frame, (str, Path)):
            advice = "For files, use zoo.predict."
        else:
            advice = "Convert it with np.asarray."
        raise ValueError(f"{expected}, not {type(frame).__name__}. {advice}")
    if not frame.size:
        advice = "It is empty."
    elif frame.ndim == 3 and frame.shape[2] == 4:
        advice = "Drop the alpha channel: frame[..., :3]."
    elif frame.ndim == 3 and frame.shape[2] not in (1, 3) and len(frame) in (1, 3):
        advice = "Move the channels: frame.transpose(1, 2, 0)."
    elif frame.ndim < 2 or frame.shape[2:] not in ((), (1,), (3,)):
        advice = "Give one frame at a time."
    elif frame.dtype != np.uint8:
        advice = "Scale it to 0 ... 255, alike in all frames, and convert it: astype(np.uint8)."
    elif frame.shape[2:] != (3,):
        return np.ascontiguousarray(frame.reshape(frame.shape[:2]))
    elif frame.strides[2] < 0:  # a view of BGR, which NumPy takes milliseconds to copy
        return cv2.cvtColor(frame[..., ::-1], cv2.COLOR_BGR2RGB)
    else:
        return np.ascontiguousarray(frame)
    raise ValueError(f"{expected}, not {frame.shape} {frame.dtype}. {advice}")
