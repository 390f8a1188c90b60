"""Track a subject with the student alone, cropping each frame around the previous mask."""

import math
from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from itertools import batched, product
from typing import Any, NamedTuple

import cv2
import numpy as np
import torch

from components.data.media.grayscale import expand_gray
from components.data.media.resize import Crop, fit_affine, fit_image, to_pixels
from components.data.motion.windows import (
    MIN_SIDE,
    box_centers,
    inside_frame,
    mask_box,
    window_around,
)
from components.layers.acceleration import Accelerator, can_accelerate
from components.rendering.animation import find_poses
from registry.contract import need
from registry.signatures import find_method
from registry.subjects import Box
from registry.type_aliases import Array
from zoo.tracking.finders.students.stretches import MIN_PRESENCE, SURE_PRESENCE

MIN_AREA = 0.004  # minimum mask area, as a fraction of the window
MIN_PART_AREA = 0.05  # minimum area of a mask's component, relative to the main component
MAX_PART_GAP = 0.1  # maximum gap to the main component, as a fraction of the window size
SIDE_INERTIA = 0.7  # smooths the window size, so that it follows a zoom but not a stride
MIN_WINDOW = 0.5  # relative to the smallest window in training; a smaller subject may be noise
MAX_MISFIT = 0.2  # window offset, as a fraction of its size, above which the frame is re-cropped
MAX_FURTHER_LOOKS = 2

SEARCH_SCALE_STEP = 2.2  # ratio between successive window sizes of a search
SEARCH_STRIDE = 0.7  # as a fraction of the window size
FINEST_SEARCH = 1.5  # smallest search window, relative to the smallest window in training
MIN_SEARCH_SHARE = 0.12  # of the frame's longer side; limits the number of search windows
NUM_SEARCH_CANDIDATES = 4
SEARCH_BATCH_SIZE = 16
MAX_SEARCH_INTERVAL = 16  # frames; the first searches come sooner


class SubjectDetection(NamedTuple):
    """A student's detection in one window.

    Attributes:
        window: (left, top, side, side) in pixels of the frame.
        mask: (S, S) bool, covering the window.
        box: the mask's bounding box, in pixels of the frame.
        points: (K, 3) float32, x and y in these pixels, and the score.
        presence: the probability that the detection is the student's subject.
    """

    window: Crop
    mask: Array
    box: Box
    points: Array
    presence: float

    @property
    def is_present(self) -> bool:
        """Whether ``presence`` is high enough to count as the subject."""
        return self.presence >= MIN_PRESENCE

    @property
    def is_sure(self) -> bool:
        """Whether ``presence`` is high enough for a confident detection."""
        return self.presence >= SURE_PRESENCE


class History(NamedTuple):
    """The last detection, and the frames since any detection and since a confident one."""

    last: SubjectDetection | None = None
    num_lost: int = 0
    num_unsure: int = 0

    def after(self, found: SubjectDetection | None) -> History:
        """Return the history with one more frame."""
        if found is None:
            return History(self.last, self.num_lost + 1, self.num_unsure + 1)
        return History(found, 0, 0 if found.is_sure else self.num_unsure + 1)


class Observer:
    """Runs a student on windows of frames.

    Args:
        student: a pipeline with ``follows_mask`` in evaluation mode; it runs on its own device.
        size: side S of the student's input images, in pixels.
    """

    def __init__(self, student: Any, size: int) -> None:
        self._size = size
        self._window_scale = float(student.window_scale)
        self._area_scale = float(student.area_scale)
        self._smallest_window = float(student.smallest_window)
        self._student = student
        self._find_landmarks = partial(find_poses, student)
        compute_maps = find_method(student, "compute_maps")
        if compute_maps and find_method(student, "look"):  # as ``pipelines/student`` has them
            if can_accelerate(student):
                compute_maps = Accelerator()(compute_maps, (3, size, size))
            self._find_landmarks = partial(student.look, compute_maps=compute_maps)

    def look(self, frame: Array, window: Crop) -> SubjectDetection | None:
        """Detect the subject in a window of a frame (H, W, 3) or (H, W); None without a mask."""
        return self._look_at_all(frame, [window])[0]

    def look_closely(self, frame: Array, window: Crop) -> SubjectDetection | None:
        """Detect the subject in a window, and re-crop around it until it is centred."""
        found = self.look(frame, window)
        for _ in range(MAX_FURTHER_LOOKS):
            if found is None:
                break
            fitting = self._fit_window(frame, found)
            if _is_settled(found, fitting) or (closer := self.look(frame, fitting)) is None:
                break
            found = closer
        return found

    def look_after(self, frame: Array, last: SubjectDetection) -> SubjectDetection | None:
        """Run `look_closely` at the position of ``last``, from a neighbouring frame."""
        return self.look_closely(frame, self._fit_window(frame, last, last.window[2]))

    def search(self, frame: Array) -> SubjectDetection | None:
        """Return the most confident detection in a whole frame, however low its presence."""
        # Among the many specks in a frame, one resembles the subject by chance. So a detection that
        # is smaller than the training examples needs a higher presence, close to 1 at the minimum
        # size.
        taught_side = self._get_least_side(frame) / MIN_WINDOW

        def weigh(found: SubjectDetection) -> SubjectDetection:
            share = min(self._measure_side(found) / taught_side, 1)
            return found._replace(presence=found.presence * math.sqrt(share))

        candidates = map(weigh, self.list_candidates(frame))
        return max(candidates, key=lambda each: each.presence, default=None)

    def list_candidates(self, frame: Array) -> list[SubjectDetection]:
        """Return the few best detections in a whole frame, possibly with duplicates."""
        windows = self._list_search_windows(frame.shape[1::-1])
        hints: list[SubjectDetection] = []
        for batch in batched(windows, SEARCH_BATCH_SIZE, strict=False):
            hints += filter(None, self._look_at_all(frame, batch))
        hints.sort(key=lambda hint: -hint.presence)
        places = (self._fit_window(frame, hint) for hint in hints[:NUM_SEARCH_CANDIDATES])
        return list(filter(None, (self.look_closely(frame, place) for place in places)))

    def _fit_window(
        self, frame: Array, found: SubjectDetection, earlier_side: float | None = None
    ) -> Crop:
        """Return the window around a detection, with its size smoothed by ``earlier_side``."""
        side = max(self._measure_side(found), self._get_least_side(frame), MIN_SIDE)
        if earlier_side is not None:
            side = SIDE_INERTIA * earlier_side + (1 - SIDE_INERTIA) * side
        return window_around(box_centers(found.box).tolist(), (side, side))

    def _measure_side(self, found: SubjectDetection) -> float:
        """Return the window size in pixels that training would use for a detection's mask."""
        # With the length alone, a missed tail would shrink the window and cut off more of the tail.
        root_of_area = found.window[2] * math.sqrt(_measure_share(found.mask))
        return max(self._window_scale * max(found.box[2:]), self._area_scale * root_of_area)

    def _get_least_side(self, frame: Array) -> float:
        """Return the minimum window size in pixels; training had no smaller windows."""
        return float(
            min(MIN_WINDOW * self._smallest_window, MIN_SEARCH_SHARE) * max(frame.shape[:2])
        )

    def _doubt_if_small(self, frame: Array, found: SubjectDetection) -> SubjectDetection:
        side = self._measure_side(found)
        share = side / max(side, self._get_least_side(frame))
        return found._replace(presence=found.presence * share**2)

    def _list_search_windows(self, size: Sequence[int]) -> list[Crop]:
        finest = max(FINEST_SEARCH * self._smallest_window, MIN_SEARCH_SHARE)
        # A subject may be farther away than it ever was in training.
        finest = min(finest, 1 / SEARCH_SCALE_STEP)
        count = math.ceil(math.log(1 / finest, SEARCH_SCALE_STEP)) + 1
        windows = []
        for side in max(size) * np.geomspace(1, finest, count):
            axes = (_spread_centers(length, side) for length in size)
            windows += [window_around(center, (side, side)) for center in product(*axes)]
        return windows

    @torch.no_grad()
    def _look_at_all(self, frame: Array, windows: Sequence[Crop]) -> list[SubjectDetection | None]:
        size = frame.shape[1::-1]
        windows = [_keep_in_touch(window, size) for window in windows]
        crops = [
            fit_image(frame, self._size, crop=window, border=cv2.BORDER_REPLICATE, bilinear=True)[0]
            for window in windows
        ]
        parameter = next(self._student.parameters())
        pixels = torch.from_numpy(np.stack([expand_gray(crop) for crop in crops]))
        images = pixels.to(parameter.device).permute(0, 3, 1, 2).to(parameter.dtype) / 255
        landmarks = self._find_landmarks(images)
        scores = need(landmarks, "score")
        points = torch.cat((landmarks.xy, scores[..., None]), dim=-1).float().cpu().numpy()
        masks = (landmarks.extra["mask"][:, 0] > 0.5).cpu().numpy()
        presences = landmarks.extra["presence"].tolist()
        rows = zip(windows, masks, points, presences)
        detections = (_to_detection(*row, size) for row in rows)
        return [found and self._doubt_if_small(frame, found) for found in detections]


class Follower:
    """Follows the subject through consecutive frames, and searches for it when it is lost.

    Args:
        observer: runs the student.
        history: the state of an earlier follower, to resume from.
        search_interval: the most frames from one search to the next, while the subject is lost.
    """

    def __init__(
        self,
        observer: Observer,
        history: History | None = None,
        search_interval: int = MAX_SEARCH_INTERVAL,
    ) -> None:
        self._search_interval = search_interval
        self._observer = observer
        self._history = history or History()

    def step(self, frame: Array) -> SubjectDetection | None:
        """Return the subject in the next frame; None if it is absent."""
        last, num_lost, num_unsure = self._history
        found = last and self._observer.look_after(frame, last)
        if not (found and found.is_sure):
            # Soon after a detection, an unsure detection at the same position is likely the
            # subject.
            is_kept = found and found.is_present and num_lost <= MAX_SEARCH_INTERVAL
            # But it may be a distractor, with the subject elsewhere, so search periodically.
            is_doubted = (num_unsure + 1) % MAX_SEARCH_INTERVAL == 0
            is_due = is_doubted if is_kept else self._is_search_due()
            searched = self._observer.search(frame) if is_due else None
            found = searched if searched and searched.is_sure else found if is_kept else None
        self._history = self._history.after(found)
        return found

    def find(self, image: Array) -> SubjectDetection | None:
        """Return the subject in an image that may be unrelated to the last; it may be unsure."""
        last = self._history.last
        found = last and self._observer.look_after(image, last)
        if not (found and found.is_sure):
            candidates = filter(None, (found, self._observer.search(image)))
            found = max(candidates, key=lambda each: each.presence, default=None)
        found = found if found and found.is_present else None
        self._history = self._history.after(found)
        return found

    def follow(self, frames: Iterable[Array]) -> Iterator[SubjectDetection | None]:
        """Yield each frame's detection, tracking backwards from where the subject is refound."""
        skipped: list[Array] = []  # the frames without a detection since the last search
        for frame in frames:
            has_searched = self._is_search_due()
            if (found := self.step(frame)) is not None:
                yield from self._follow_back(skipped, found)
                yield found
                skipped = []
            elif has_searched:
                yield from [None] * (len(skipped) + 1)
                skipped = []
            else:
                skipped.append(frame)
        yield from [None] * len(skipped)

    def _is_search_due(self) -> bool:
        num_lost = self._history.num_lost
        return num_lost.bit_count() <= 1 or num_lost % self._search_interval == 0

    def _follow_back(
        self, frames: Sequence[Array], last: SubjectDetection
    ) -> list[SubjectDetection | None]:
        detections: list[SubjectDetection | None] = [None] * len(frames)
        for t in reversed(range(len(frames))):
            found = self._observer.look_after(frames[t], last)
            if not (found and found.is_present):
                break
            detections[t] = last = found
        return detections


def _to_detection(
    window: Crop, mask: Array, points: Array, presence: float, frame_size: Sequence[int]
) -> SubjectDetection | None:
    if _measure_share(mask) < MIN_AREA:  # as in most windows of a search
        return None
    mask = _keep_main_part(mask & inside_frame(window, frame_size, mask.shape))
    box = mask_box(mask, window)
    if box is None or _measure_share(mask) < MIN_AREA:
        return None
    points[:, :2] = to_pixels(points[:, :2], fit_affine((0, 0), crop=window))
    return SubjectDetection(window, mask, box, points, presence)


def _measure_share(mask: Array) -> float:
    return float(np.count_nonzero(mask) / mask.size)  # ten times as fast as the mean


def _is_settled(found: SubjectDetection, fitting: Crop) -> bool:
    """Return whether a detection's window contains its whole mask, and is close to ``fitting``."""
    is_cut = found.mask[[0, -1]].any() or found.mask[:, [0, -1]].any()
    misfit = np.abs(np.subtract(_corners(fitting), _corners(found.window))).max()
    return not is_cut and misfit <= MAX_MISFIT * found.window[2]


def _keep_main_part(mask: Array) -> Array:
    """Return a mask (S, S) without small or distant components, such as a neighbour."""
    count, parts, statistics, centers = cv2.connectedComponentsWithStats(mask.astype(np.uint8))
    if count <= 2:
        return mask
    areas = statistics[1:, cv2.CC_STAT_AREA]
    offsets = np.linalg.norm(centers[1:] / len(mask) - 0.5, axis=1)
    main = np.argmax(areas * (1 - offsets))
    starts = statistics[1:, :2]
    ends = starts + statistics[1:, 2:4]
    gaps = np.maximum(starts - ends[main], starts[main] - ends).max(axis=1) / len(mask)
    is_kept = (gaps <= 0) | ((gaps <= MAX_PART_GAP) & (areas >= MIN_PART_AREA * areas[main]))
    return np.asarray(np.append(False, is_kept).take(parts.astype(np.intp)))


def _spread_centers(length: int, side: float) -> list[float]:
    """Return the centres of overlapping windows that cover one axis of a frame."""
    if side >= length:
        return [length / 2]
    count = math.ceil((length - side) / (SEARCH_STRIDE * side)) + 1
    return list(np.linspace(side / 2, length - side / 2, count).tolist())


def _keep_in_touch(window: Crop, size: Sequence[int]) -> Crop:
    """Shift a window so that it overlaps the frame, which may be smaller than the last frame."""
    left, top, width, height = window
    return (
        min(max(left, 1 - width), size[0] - 1),
        min(max(top, 1 - height), size[1] - 1),
        width,
        height,
    )


def _corners(window: Crop) -> tuple[int, int, int, int]:
    left, top, width, height = window
    return left, top, left + width, top + height
