"""Find the landmarks of one frame at a time, as a camera delivers them."""

from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np
from numpy.typing import NDArray

from components.data.media.frame import Frame
from components.data.motion.windows import draw_mask
from registry.advice import public_function
from registry.findings import Finding
from registry.instances import Detections
from registry.runtime.modules import eval_mode
from registry.runtime.progress import write_line
from registry.subjects import Mask
from registry.type_aliases import Array
from zoo.models.model import Model
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locators import TopDown, WholeFrames
from zoo.tracking.inference.chain.loop import Chain
from zoo.tracking.inference.chain.outside import clear_beyond, clear_cut_off
from zoo.tracking.inference.chain.presence import OnlinePresence
from zoo.tracking.inference.chain.zoom import choose_zoom, score_frames
from zoo.tracking.inference.predict import make_predictor

WARM_UP_SIZE = (640, 480)
NUM_CROWDED_FRAMES = 5
# ONNX Runtime plans its memory in the first call, and allocates it in the second.
NUM_WARM_UP_CALLS = 2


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
    decoding over time: earlier frames only decide which animals are reported, and in which rows.
    Each animal keeps its row, even if others come into view. Use one object per camera, from one
    thread.

    The constructor does all slow work, so that the first frame takes as long as any other. On a
    CPU, light U-Nets and students run in ONNX Runtime. A student that has
    lost its subject searches the whole frame now and then, which takes some tens of times as long.

    Args:
        model: a model from ``zoo.load``, or any reference that ``zoo.load`` accepts.
        example: a frame from this camera that shows an animal. A model with a detector needs an
            example if the animals' size in pixels differs from that in training. If the example
            scores lower than the model expects, a line on stderr says so.
        bgr: whether the frames and the example have their colours in OpenCV's order.
        min_score, device, num_individuals: as for :func:`zoo.predict`.

    Attributes:
        names: the K landmark names.
        presence: for a student, the probability that the last frame shows the subject; 0 if the
            subject was not detected. None for other models, and before the first frame.
        zoom: the size at which the detector expects the animals, relative to training; 1 unless
            ``example`` showed otherwise. The attribute is writable.

    Raises:
        ZooError, ConfigError: the model does not exist, does not take images or these options,
            or has a tracker that only takes whole recordings.
        ValueError: ``example`` is not a valid frame.

    Example:
        ``live = zoo.LivePredictor("named-rodent-v2", bgr=True)``; then, for each frame of a
        ``cv2.VideoCapture``, ``xy, confidence = live(frame)``, and
        ``xy[0, live.names.index("snout")]`` is x and y.
    """

    presence: float | None = None
    _seen: tuple[Estimates, tuple[int, int]] | None = None  # the last frame's estimates and size

    @public_function
    def __init__(
        self,
        model: Model | str | Path,
        *,
        example: NDArray[np.uint8] | None = None,
        bgr: bool = False,
        min_score: float = 0.0,
        device: str | None = None,
        num_individuals: int | None = None,
    ) -> None:
        self._bgr = bgr
        self._num_crowded = 0
        examples = [] if example is None else [self._to_frame(example)]
        predictor = make_predictor(
            model, device, min_score=min_score, num_individuals=num_individuals
        )
        if predictor.cropping is not None:
            message = (
                "this model has learned from crops, and its finder needs a whole recording. Give "
                "it squares around the subject, or make a student with `keypoint-zoo distill`."
            )
            write_line(Finding("crop_expected", message))
        self._noun = predictor.noun
        self.names: list[str] = list(predictor.model.keypoints["names"])
        self._follows_mask = predictor.model.follows_mask
        with eval_mode(predictor.model):
            self._chain = predictor.make_chain(
                None, is_video=True, sample=lambda _: examples, follows=True
            )
        self._tracking = predictor.make_tracking(self._chain, is_video=True)
        self._min_score = max(min_score, predictor.model.predict_thresholds.min_keypoint_score)
        self.zoom = self._chain.zoom
        if examples:
            with eval_mode(predictor.model):
                self._check_example(examples[0])
        left, top, width, height = predictor.preprocess.crop or (0, 0, *WARM_UP_SIZE)
        width, height = predictor.preprocess.frame_size or (left + width, top + height)
        frame = examples[0] if examples else Frame(np.zeros((height, width, 3), "u1"))
        # The frame may show no animal, and the pose network must warm up nevertheless.
        whole = Chain(WholeFrames(predictor.preprocess, 1), self._chain.pose)
        for _ in range(NUM_WARM_UP_CALLS):
            self.reset()
            self(frame.image)
            if isinstance(self._chain.detection, TopDown):
                whole.step([frame])
        if examples and self.presence == 0:
            write_line("the model does not see its subject in the example. Check it, and bgr.")
        self.reset()

    def read_mask(self) -> NDArray[np.bool_]:
        """Return a student's mask (H, W) of the last frame; empty if the subject is absent.

        Raises:
            ValueError: the model is not a student, or has not been given a frame yet.
        """
        if self._seen is None or not self._follows_mask:
            raise ValueError("only a student gives masks here, once it has been given a frame.")
        found, size = self._seen
        if found.masks is None:
            return np.zeros(size[::-1], bool)
        [mask] = found.masks
        return draw_mask(Mask(mask.to_pixels(), mask.window), (0, 0, *size), size)

    def reset(self) -> None:
        """Reset the tracking state (rows and last positions), for example before a new trial."""
        self._chain = self._chain.start_online()
        self._seen = self.presence = None
        self._track = self._tracking.start()
        self._keep_present = OnlinePresence(self._chain.pose.model.predict_thresholds)
        self._expected: Array | None = None
        self._num_rows = self._tracking.num_individuals or 1

    def __call__(self, frame: NDArray[np.uint8]) -> Poses:
        """Find the landmarks of the next frame.

        Args:
            frame: uint8, (H, W, 3) in RGB, or in BGR with ``bgr=True``; or gray (H, W) or
                (H, W, 1). It may have any size, and is neither changed nor kept.

        Returns:
            ``xy`` (N, K, 2) in pixels and ``confidence`` (N, K); see :class:`Poses`. N is 1 for a
            model of single animals, or ``num_individuals``; otherwise it grows as animals appear.

        Raises:
            ValueError: the frame is of another type or shape.
        """
        given = self._to_frame(frame)
        chain = replace(self._chain, zoom=self.zoom)
        if isinstance(chain.detection, TopDown):
            chain = replace(chain, detection=replace(chain.detection, expected=self._expected))
        with eval_mode(chain.pose.model):
            step = chain.step([given])
        self._mention_others(step.detections[0])
        found = self._keep_present(step.estimates[0])
        self._seen = found, given.image.shape[1::-1]
        if self._follows_mask:
            self.presence = float(found.scores.sum())
        self._expected = np.median(found.xy, axis=1)
        rows = self._track(found)
        self._num_rows = max(self._num_rows, int(rows.max(initial=0)) + 1)
        points = np.full((self._num_rows, len(self.names), 3), np.nan, np.float32)
        points[rows[rows >= 0]] = found.peaks[rows >= 0, :, 0]
        points[points[..., 2] < self._min_score, :2] = np.nan
        sizes = np.array([given.image.shape[1::-1]])
        clear_cut_off(points[None], found, rows, sizes if chain.detection.is_top_down else None)
        clear_beyond(points[None], sizes)
        return Poses(points[..., :2], points[..., 2])

    def _mention_others(self, detections: Detections) -> None:
        """Warn once if several consecutive frames show more animals than ``num_individuals``."""
        limit = self._chain.detection.num_individuals
        high = self._chain.pose.model.predict_thresholds.high_instance_score
        if limit is None or self._num_crowded >= NUM_CROWDED_FRAMES:
            return
        is_crowded = (detections.scores[limit:] >= high).any()
        self._num_crowded = self._num_crowded + 1 if is_crowded else 0
        if self._num_crowded == NUM_CROWDED_FRAMES:
            write_line(
                f"the frames seem to show more {self._noun.many} than {limit}. To keep the others, "
                "give their number as num_individuals."
            )

    def _to_frame(self, frame: NDArray[np.uint8]) -> Frame:
        image = _check_frame(frame)
        if self._bgr and image.ndim == 3:
            image = cv2.cvtColor(image, cv2.COLOR_BGR2RGB)
        return Frame(image)

    def _check_example(self, example: Frame) -> None:
        """Warn if the example scores too low; correct the zoom if red and blue are swapped."""
        detection = self._chain.detection
        pose = self._chain.pose
        if not isinstance(detection, TopDown):
            return
        score = score_frames(detection, pose, [example], self.zoom)
        if score >= (expected := detection.min_mean_score):
            return
        subject = self._noun.one
        advice = f"Give an example that shows the {subject} well, or label frames of this camera."
        if example.image.ndim == 3:
            swapped = [example._replace(image=np.ascontiguousarray(example.image[..., ::-1]))]
            zoom = choose_zoom(detection, pose, swapped)
            needed = detection.thresholds.min_zoom_gain * score
            if score_frames(detection, pose, swapped, zoom) > needed:
                self.zoom = zoom
                advice = f"It scores better with red and blue exchanged: try bgr={not self._bgr}."
        write_line(
            f"the example scores {score:.2f}, and the model expects {expected:.2f}. {advice}"
        )


def _check_frame(frame: Any) -> Array:
    """Return a frame as contiguous (H, W, 3) or (H, W) uint8; raise ValueError if invalid."""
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
