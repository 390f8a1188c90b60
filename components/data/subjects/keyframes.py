"""The few frames of a recording on which networks run, and what moves in them."""

from __future__ import annotations

import math
from bisect import bisect_right
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import TypeVar

import cv2
import numpy as np

from components.data.motion.optical_flow import dense_flow, pixel_grid
from components.data.subjects.footage import Footage
from registry.pickles import opens_old_pickles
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
MOTION_OVER_MEDIAN = 3.0  # what moves has at least so many times the background's error
MOTION_OF_FASTEST = 0.25  # and this share of the speed of the fastest pixels

T = TypeVar("T")


@opens_old_pickles
@dataclass(slots=True)
class Keyframe:
    """One frame, shrunk to the working size and compressed.

    Attributes:
        number: in the recording.
        shot: the frames between the cuts around it.
        size: (width, height) of the original.
        encoded: the image as a JPEG file.
        moving: (h, w) uint8, 255 where something moves against the background; None if there is
            no neighbouring frame.
        picture: the box within the frame's bars; None unless the camera moves.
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
    footage: Footage,
    interval: float,
    max_interval: float = MAX_INTERVAL_SECONDS,
    count: int | None = None,
) -> list[Keyframe]:
    """Return evenly spaced frames of each shot, with its first and last, and the prompts' frames.

    Args:
        footage: the recording.
        interval: seconds between them, in a short recording.
        max_interval: the same in a long one.
        count: return only so many of them, by `sample_evenly`.
    """
    shots = dict(_choose_frames(footage, interval, max_interval))
    if count is not None:
        shots = {t: shots[t] for t in sample_evenly(sorted(shots), count)}
    keyframes = []
    for t, frame in enumerate(track_progress(footage, footage.num_frames, "reading keyframes")):
        if t in shots:
            encoded = cv2.imencode(".jpg", shrink(frame), (cv2.IMWRITE_JPEG_QUALITY, 95))[1]
            keyframes.append(Keyframe(t, shots[t], frame.shape[1::-1], encoded))
    if not footage.camera.takes_photographs:
        _add_motion(keyframes, footage)
        for keyframe in keyframes if footage.camera.moves else ():  # or they may be a plain wall
            keyframe.picture = footage.picture_box
    return keyframes


def sample_evenly(frames: Sequence[T], count: int) -> list[T]:
    """Return evenly spaced frames, off the ends, where a subject may enter or leave."""
    indices = np.unique(((np.arange(count) + 0.5) * len(frames) / count).astype(int))
    return [frames[index] for index in indices]


def shrink(frame: Array) -> Array:
    """Return a frame at the working size, or itself if it is smaller."""
    while max(frame.shape[:2]) >= 2 * WORKING_SIZE:  # halving is much faster than other ratios
        frame = cv2.resize(frame, None, fx=0.5, fy=0.5, interpolation=cv2.INTER_AREA)
    scale = WORKING_SIZE / max(frame.shape[:2])
    if scale >= 1:
        return frame
    return cv2.resize(frame, None, fx=scale, fy=scale, interpolation=cv2.INTER_LINEAR)


def _choose_frames(
    footage: Footage, interval: float, max_interval: float
) -> Iterator[tuple[int, range]]:
    """Yield the number of each keyframe, and its shot."""
    sparse = min(footage.num_frames / MAX_DENSE_KEYFRAMES, max_interval * footage.fps)
    stride = max(round(interval * footage.fps), sparse, 1)
    for start, stop in pairwise((0, *footage.camera.cuts, footage.num_frames)):
        shot = range(start, stop)
        count = math.ceil((len(shot) - 1) / stride) + 1
        numbers = np.rint(np.linspace(start, stop - 1, count)).astype(int).tolist()
        for number in [*numbers, *_find_beside_blanks(numbers, footage.blank_frames)]:
            yield number, shot
        for prompt in footage.selection.all_prompts:
            if prompt.frame in shot:
                yield prompt.frame, shot


def _find_beside_blanks(numbers: Sequence[int], blank: set[int]) -> Iterator[int]:
    """Yield the nearest frames with a picture on either side of the blank ones of some keyframes.

    A blank keyframe gets no mask, and masks are carried only between two keyframes that have one.
    """
    for before, after in pairwise(numbers):
        if before in blank or after in blank:
            visible = [t for t in range(before, after + 1) if t not in blank]
            yield from visible[:1] + visible[-1:]


def _add_motion(keyframes: Sequence[Keyframe], footage: Footage) -> None:
    numbers = footage.distinct_frames  # the indices below count these
    gap = max(round(MOTION_SECONDS * footage.fps * len(numbers) / max(footage.num_frames, 1)), 1)
    pending = deque((bisect_right(numbers, each.number) - 1, each) for each in keyframes)
    recent: dict[int, Array] = {}
    frames = track_progress(footage.small, footage.num_frames, "measuring motion")
    for t, frame in enumerate(frames):
        latest = bisect_right(numbers, t) - 1
        recent.setdefault(latest, frame)
        recent.pop(latest - 2 * gap - 1, None)
        while pending and min(pending[0][0] + gap, len(numbers) - 1) <= latest:
            index, keyframe = pending.popleft()
            others = (other for other in (index - gap, index + gap) if other in recent)
            neighbours = [recent[other] for other in others if numbers[other] in keyframe.shot]
            if neighbours:
                keyframe.moving = _find_moving_within(footage.picture, recent[index], neighbours)


def _find_moving_within(
    picture: tuple[slice, slice], frame: Array, neighbours: Sequence[Array]
) -> Array:
    """Return `_find_moving` of the picture, with bars in which nothing moves."""
    inside = frame[picture]
    moving = _find_moving(inside, [each[picture] for each in neighbours])
    if inside.shape == frame.shape:
        return moving
    whole = np.zeros(frame.shape[:2], np.uint8)
    whole[picture] = cv2.resize(moving, inside.shape[1::-1], interpolation=cv2.INTER_NEAREST)
    return whole


def _find_moving(frame: Array, neighbours: Sequence[Array]) -> Array:
    """Return 255 where a frame moves otherwise than the camera explains, to both neighbours."""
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
    """Return the length (h, w) of what remains of a flow after the best homography."""
    grid = pixel_grid(flow.shape)
    moved = grid + flow
    sparse = slice(FLOW_STRIDE // 2, None, FLOW_STRIDE)
    points, targets = (each[sparse, sparse].reshape(-1, 2) for each in (grid, moved))
    homography = cv2.findHomography(points, targets, cv2.LMEDS)[0]
    expected = grid if homography is None else cv2.perspectiveTransform(grid, homography)
    return np.asarray(np.linalg.norm(moved - expected, axis=-1))
