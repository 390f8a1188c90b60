"""The few frames of a recording on which networks run, and what moves in them."""

from bisect import bisect_right
from collections import deque
from collections.abc import Collection, Sequence
from dataclasses import dataclass

import cv2
import numpy as np

from components.data.media.recording import Recording
from components.data.motion.analysis import analyze
from components.data.motion.foreground import downscale
from components.data.motion.keyframe_choice import cover_shot, sample_evenly
from components.data.motion.optical_flow import dense_flow, pixel_grid
from registry.runtime.progress import track_progress
from registry.subjects import Box
from registry.type_aliases import Array

WORKING_SIZE = 960  # pixels of the longer side, to which larger frames are shrunk
MAX_DENSE_KEYFRAMES = 200  # in a longer recording, they are farther apart
MAX_INTERVAL_SECONDS = 1.0
MOTION_SECONDS = 0.04  # between the frames whose optical flow shows what moves
FLOW_SIZE = 320  # pixels of the longer side
FLOW_STRIDE = 8  # pixels between the vectors to which the camera's motion is fitted
MIN_MOTION = 0.15  # pixels; less may be noise
MOTION_OVER_MEDIAN = 3.0  # a moving pixel has at least this multiple of the median residual flow
# A moving pixel also has at least this fraction of the fastest pixels' speed.
MOTION_OF_FASTEST = 0.25


@dataclass(slots=True)
class Keyframe:
    """One frame, shrunk to the working size and compressed.

    Attributes:
        number: the frame's index in the recording.
        shot: the range of frames between the surrounding cuts.
        size: (width, height) of the original.
        encoded: the image as a JPEG file.
        moving: (h, w) uint8, 255 where something moves against the background; None if there is
            no neighbouring frame.
        picture: the box inside the frame's letterbox bars; None unless the camera moves.
    """

    number: int
    shot: range
    size: tuple[int, int]
    encoded: Array
    moving: Array | None = None
    picture: Box | None = None

    @property
    def window(self) -> tuple[float, float, float, float]:
        """The box of the whole frame."""
        return 0, 0, *self.size

    def image(self) -> Array:
        """Return the image (h, w, 3) uint8 RGB."""
        return np.asarray(cv2.imdecode(self.encoded, cv2.IMREAD_COLOR))

    def cut(self, window: Box) -> tuple[Array, Box]:
        """Return the part of a window that lies in the picture, as an image and as a box."""
        image = self.image()
        size = np.array(image.shape[1::-1])
        scale = size / self.size
        boxes = np.array([window, self.picture or self.window])
        start = scale * boxes[:, :2].max(axis=0)
        end = scale * (boxes[:, :2] + boxes[:, 2:]).min(axis=0)
        start = np.floor(start).clip(0, size - 1).astype(int)
        end = np.ceil(end).clip(start + 1, size).astype(int)
        box = np.concatenate((start / scale, (end - start) / scale))
        return image[start[1] : end[1], start[0] : end[0]], tuple(box.tolist())


def read_keyframes(
    recording: Recording,
    interval: float,
    max_interval: float = MAX_INTERVAL_SECONDS,
    count: int | None = None,
) -> list[Keyframe]:
    """Return evenly spaced frames of each shot, with its first and last, and the prompts' frames.

    Args:
        recording: the frames to choose from.
        interval: seconds between keyframes in a short recording.
        max_interval: the maximum seconds between keyframes in a long recording.
        count: if given, return only this many keyframes, chosen by `sample_evenly`.
    """
    sparse = min(recording.num_frames / MAX_DENSE_KEYFRAMES, max_interval * recording.fps)
    step = max(round(interval * recording.fps), sparse, 1)
    analysis = analyze(recording)
    numbers = {t for shot in analysis.shots for t in cover_shot(shot, step, analysis.blank_frames)}
    numbers.update(prompt.frame for prompt in recording.selection.all_prompts)
    if count is not None:
        numbers = set(sample_evenly(sorted(numbers), count))
    return read_chosen(recording, numbers, with_motion=numbers)


def read_chosen(
    recording: Recording, numbers: Collection[int], with_motion: Collection[int]
) -> list[Keyframe]:
    """Read the frames ``numbers`` in one pass, with motion masks for those in ``with_motion``."""
    analysis = analyze(recording)
    is_video = not analysis.camera.takes_photographs
    pending = deque(_list_compared(recording, t) for t in sorted(with_motion) if is_video)
    compared = {t for _, frames in pending for t in frames}
    keyframes: dict[int, Keyframe] = {}
    small: dict[int, Array] = {}
    for t, frame in enumerate(track_progress(recording, recording.num_frames, "reading keyframes")):
        if t in numbers:
            encoded = cv2.imencode(".jpg", shrink(frame), (cv2.IMWRITE_JPEG_QUALITY, 95))[1]
            keyframes[t] = Keyframe(t, analysis.get_shot(t), frame.shape[1::-1], encoded)
            # With a static camera, apparent bars may be a plain wall.
            if is_video and analysis.camera.moves:
                keyframes[t].picture = analysis.picture_box
        if t in compared:
            small[t] = downscale(frame)
        while pending and max(pending[0][0], *pending[0][1]) <= t:
            number, frames = pending.popleft()
            own, *neighbours = (small[each] for each in frames)
            if neighbours:
                keyframes[number].moving = _find_moving_within(analysis.picture, own, neighbours)
            needed = {each for _, frames in pending for each in frames if each <= t}
            small = {each: small[each] for each in needed}
    return list(keyframes.values())


def shrink(frame: Array) -> Array:
    """Return a frame at the working size, or itself if it is smaller."""
    while max(frame.shape[:2]) >= 2 * WORKING_SIZE:  # halving is much faster than other ratios
        frame = cv2.resize(frame, None, fx=0.5, fy=0.5, interpolation=cv2.INTER_AREA)
    return downscale(frame, WORKING_SIZE, cv2.INTER_LINEAR)


def _list_compared(recording: Recording, number: int) -> tuple[int, list[int]]:
    """Return ``number``, and the frames for its flow: itself or its original, then neighbours."""
    analysis = analyze(recording)
    numbers = analysis.distinct_frames  # the indices below count these
    distance = MOTION_SECONDS * recording.fps * len(numbers) / max(recording.num_frames, 1)
    gap = max(round(distance), 1)
    index = bisect_right(numbers, number) - 1
    others = (numbers[other] for other in (index - gap, index + gap) if 0 <= other < len(numbers))
    return number, [numbers[index], *(t for t in others if t in analysis.get_shot(number))]


def _find_moving_within(
    picture: tuple[slice, slice], frame: Array, neighbours: Sequence[Array]
) -> Array:
    """Apply `_find_moving` inside ``picture``; the letterbox bars get no motion."""
    inside = frame[picture]
    moving = _find_moving(inside, [each[picture] for each in neighbours])
    if inside.shape == frame.shape:
        return moving
    whole = np.zeros(frame.shape[:2], np.uint8)
    whole[picture] = cv2.resize(moving, inside.shape[1::-1], interpolation=cv2.INTER_NEAREST)
    return whole


def _find_moving(frame: Array, neighbours: Sequence[Array]) -> Array:
    """Return 255 where the flow to both neighbours differs from the camera's motion."""
    scale = FLOW_SIZE / max(frame.shape[:2])
    size = [max(round(scale * side), 4 * FLOW_STRIDE) for side in frame.shape[1::-1]]
    gray, *others = (
        cv2.resize(cv2.cvtColor(image, cv2.COLOR_RGB2GRAY), size) for image in (frame, *neighbours)
    )
    speed = np.min([_unexplained_speed(dense_flow(gray, other)) for other in others], axis=0)
    median, fastest = np.percentile(speed, (50, 98))
    threshold = max(MIN_MOTION, MOTION_OVER_MEDIAN * median, MOTION_OF_FASTEST * fastest)
    return np.asarray(255 * (speed > threshold), np.uint8)


def _unexplained_speed(flow: Array) -> Array:
    """Return the magnitude (h, w) of the residual flow after fitting a homography."""
    grid = pixel_grid(flow.shape)
    moved = grid + flow
    sparse = slice(FLOW_STRIDE // 2, None, FLOW_STRIDE)
    points, targets = (each[sparse, sparse].reshape(-1, 2) for each in (grid, moved))
    homography = cv2.findHomography(points, targets, cv2.LMEDS)[0]
    expected = grid if homography is None else cv2.perspectiveTransform(grid, homography)
    return np.asarray(np.linalg.norm(moved - expected, axis=-1))
