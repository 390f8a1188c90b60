"""Follow a subject with its student alone: each window comes from the mask of the frame before."""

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
from registry.signatures import find_method
from registry.subjects import Box
from registry.type_aliases import Array
from zoo.tracking.finders.students.stretches import MIN_PRESENCE, SURE_PRESENCE

MIN_AREA = 0.004  # of the window; a smaller mask is no subject
MIN_PART_AREA = 0.05  # of the mask's main part
MAX_PART_GAP = 0.1  # in sides of the window; what is farther from the main part is something else
SIDE_INERTIA = 0.7  # so that the window follows a zoom, but not a stride
MIN_WINDOW = 0.5  # in sides of the smallest one in training; what needs less may be a speck
MAX_MISFIT = 0.2  # in sides of the window; a subject that is so far off gets another look
MAX_FURTHER_LOOKS = 2

SEARCH_SCALE_STEP = 2.2  # between the sides of the windows of a search
SEARCH_STRIDE = 0.7  # in sides of a window
FINEST_SEARCH = 1.5  # in sides of the smallest window in training
MIN_SEARCH_SHARE = 0.12  # of the frame's longer side; this bounds the windows of a search
NUM_SEARCH_CANDIDATES = 4
SEARCH_BATCH_SIZE = 16
MAX_SEARCH_INTERVAL = 16  # frames; the first searches come sooner


class SubjectDetection(NamedTuple):
    """What a student sees in one window.

    Attributes:
        window: (left, top, side, side) in pixels of the frame.
        mask: (S, S) bool, of that window.
        box: around the mask, in pixels of the frame.
        points: (K, 3) float32, x and y in these pixels, and the score.
        presence: the probability that this is its subject.
    """

    window: Crop
    mask: Array
    box: Box
    points: Array
    presence: float

    @property
    def is_present(self) -> bool:
        """Whether it counts as the subject."""
        return self.presence >= MIN_PRESENCE

    @property
    def is_sure(self) -> bool:
        """Whether there is no reason to doubt that."""
        return self.presence >= SURE_PRESENCE


class History(NamedTuple):
    """What a follower remembers: its last detection, the frames since, and since a sure one."""

    last: SubjectDetection | None = None
    num_lost: int = 0
    num_unsure: int = 0

    def after(self, found: SubjectDetection | None) -> History:
        """Return the history with one more frame."""
        if found is None:
            return History(self.last, self.num_lost + 1, self.num_unsure + 1)
        return History(found, 0, 0 if found.is_sure else self.num_unsure + 1)


class Observer:
    """Shows windows of frames to a student.

    Args:
        student: a pipeline with ``follows_mask`` in evaluation mode; it runs on its own device.
        size: side S of its images.
    """

    def __init__(self, student: Any, size: int) -> None:
        self._size = size
        self._window_scale = float(student.window_scale)
        self._area_scale = float(student.area_scale)
        self._smallest_window = float(student.smallest_window)
        self._student = student
        self._find_landmarks = partial(find_poses, student)
        if compute_maps := find_method(student, "compute_maps"):
            if can_accelerate(student):
                compute_maps = Accelerator()(compute_maps, (3, size, size))
            self._find_landmarks = partial(student.look, compute_maps=compute_maps)

    def look(self, frame: Array, window: Crop) -> SubjectDetection | None:
        """Return what a window of a frame (H, W, 3) or (H, W) shows; None if its mask is empty."""
        return self._look_at_all(frame, [window])[0]

    def look_closely(self, frame: Array, window: Crop) -> SubjectDetection | None:
        """Look at a window, and again around the subject until that lies in its middle."""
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
        """Look closely at where the subject was in a neighbouring frame."""
        return self.look_closely(frame, self._fit_window(frame, last, last.window[2]))

    def search(self, frame: Array) -> SubjectDetection | None:
        """Return the likeliest detection in a whole frame, however unsure it is."""
        # Of the many specks in a frame, one looks like the subject by chance. So what is smaller
        # than in any lesson must be the surer, and at the least side beyond all doubt.
        taught_side = self._get_least_side(frame) / MIN_WINDOW

        def weigh(found: SubjectDetection) -> SubjectDetection:
            share = min(self._measure_side(found) / taught_side, 1)
            return found._replace(presence=found.presence * math.sqrt(share))

        candidates = map(weigh, self.list_candidates(frame))
        return max(candidates, key=lambda each: each.presence, default=None)

    def list_candidates(self, frame: Array) -> list[SubjectDetection]:
        """Return the few things in a whole frame that are most like the subject; some repeat."""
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
        """Return the window around a subject's box; its side moves slowly from an earlier one."""
        side = max(self._measure_side(found), self._get_least_side(frame), MIN_SIDE)
        if earlier_side is not None:
            side = SIDE_INERTIA * earlier_side + (1 - SIDE_INERTIA) * side
        return window_around(box_centers(found.box).tolist(), (side, side))

    def _measure_side(self, found: SubjectDetection) -> float:
        """Return the side in pixels of the window in which the student has learned such a mask."""
        # By the length alone, a lost tail would shrink the window, which would lose more of it.
        root_of_area = found.window[2] * math.sqrt(_measure_share(found.mask))
        return max(self._window_scale * max(found.box[2:]), self._area_scale * root_of_area)

    def _get_least_side(self, frame: Array) -> float:
        """Return the side in pixels below which the student has not been taught its subject."""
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
        points = torch.cat((landmarks.xy, landmarks.score[..., None]), dim=-1).float().cpu().numpy()
        masks = (landmarks.extra["mask"][:, 0] > 0.5).cpu().numpy()
        presences = landmarks.extra["presence"].tolist()
        rows = zip(windows, masks, points, presences)
        detections = (_to_detection(*row, size) for row in rows)
        return [found and self._doubt_if_small(frame, found) for found in detections]


class Follower:
    """Follows the subject through consecutive frames, and searches for it when it is lost.

    Args:
        observer: has the student.
        history: that of an earlier follower, whose work this one resumes.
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
            # Soon after a detection, what is in its place is likely to be the subject.
            is_kept = found and found.is_present and num_lost <= MAX_SEARCH_INTERVAL
            # Or it is something else, and the subject has come back in another place.
            is_doubted = (num_unsure + 1) % MAX_SEARCH_INTERVAL == 0
            is_due = is_doubted if is_kept else self._is_search_due()
            searched = self._observer.search(frame) if is_due else None
            found = searched if searched and searched.is_sure else found if is_kept else None
        self._history = self._history.after(found)
        return found

    def find(self, image: Array) -> SubjectDetection | None:
        """Return the subject in an image that need not follow the last one; it may be unsure."""
        last = self._history.last
        found = last and self._observer.look_after(image, last)
        if not (found and found.is_sure):
            candidates = filter(None, (found, self._observer.search(image)))
            found = max(candidates, key=lambda each: each.presence, default=None)
        found = found if found and found.is_present else None
        self._history = self._history.after(found)
        return found

    def follow(self, frames: Iterable[Array]) -> Iterator[SubjectDetection | None]:
        """Yield the subject in each frame; from where a search finds it, also in those before."""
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
    """Return whether a detection's window holds all of its mask, and is near the one that fits."""
    is_cut = found.mask[[0, -1]].any() or found.mask[:, [0, -1]].any()
    misfit = np.abs(np.subtract(_corners(fitting), _corners(found.window))).max()
    return not is_cut and misfit <= MAX_MISFIT * found.window[2]


def _keep_main_part(mask: Array) -> Array:
    """Return a mask (S, S) without specks, and without a neighbour that it has caught."""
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
    """Return a window that overlaps its frame, which may be smaller than the one before."""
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
