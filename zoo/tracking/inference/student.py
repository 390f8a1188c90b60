"""The chain of a student, which finds, masks and poses its subject without any other network."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain

import numpy as np

from components.data.media.frame import Frame
from components.data.media.resize import fit_affine, to_normalized, to_pixels
from components.data.motion.windows import mask_box
from registry.image_size import require_square
from registry.instances import Detections
from zoo.models.model import Model
from zoo.tracking.finders.students.following import (
    MAX_SEARCH_INTERVAL,
    Follower,
    History,
    Observer,
    SubjectDetection,
)
from zoo.tracking.inference.chain.backend import Mapper
from zoo.tracking.inference.chain.cuts import split_scenes
from zoo.tracking.inference.chain.estimates import Estimates, WindowMask
from zoo.tracking.inference.chain.loop import Chain, Step
from zoo.tracking.parts.pipelines.student import Student

NO_DETECTIONS = Detections(*(np.zeros(shape, np.float32) for shape in ((0, 2), 0, 0)))


def is_student(model: Model) -> bool:
    """Return whether a model finds its subject by itself."""
    return isinstance(model, Student)


def make_observer(model: Model) -> Observer:
    """Return what shows windows to a loaded student, which must be in evaluation mode."""
    assert model.preprocess is not None
    return Observer(model, require_square(model.preprocess.image_size, "a student"))


@dataclass(frozen=True, kw_only=True)
class StudentChain(Chain):
    """A chain whose locator is the student's own last mask. An instance's score is its presence.

    Attributes:
        observer: has the student.
        follower: remembers the frames so far; `restart` makes it.
        is_ordered: whether the frames follow each other. Otherwise each is searched.
        search_interval: the most frames between two searches, while the subject is lost.
    """

    observer: Observer
    follower: Follower | None = None
    is_ordered: bool = True
    search_interval: int = MAX_SEARCH_INTERVAL

    def frames_per_task(self, size: Sequence[int]) -> int:
        """Return 1, since each window comes from the frame before."""
        return 1

    def restart(self, earlier: Estimates | None = None) -> StudentChain:
        """Return a chain that has seen no frame, or goes on after those of some estimates."""
        history = History()
        if earlier is not None and earlier.masks is not None:
            rows = iter(range(len(earlier.masks)))
            for count in earlier.counts.tolist():
                history = history.after(self._recall(earlier, next(rows)) if count else None)
        return replace(self, follower=Follower(self.observer, history, self.search_interval))

    def stream(self, frames: Iterable[Frame], mapper: Mapper = map) -> Iterator[Step]:
        """Yield a step for each frame. A subject that is found again is also followed back."""
        frames = iter(frames)
        if (first := next(frames, None)) is None:
            return
        frames = chain([first], frames)
        if first.affine is not None:  # a finder has chosen these crops, and drawn their masks
            for found in mapper(self._look_at_crop, frames):
                yield self._to_step(found, has_mask=False)
            return
        for number, scene in split_scenes(frames):
            follower = (self.restart() if number else self).follower or Follower(self.observer)
            images = (self._cut([frame])[0].image for frame in scene)
            detections = follower.follow(images) if self.is_ordered else map(follower.find, images)
            yield from map(self._to_step, detections)

    def step(self, frames: Sequence[Frame]) -> Step:
        """Return the subject in one further frame, without going back."""
        [frame], follower = frames, self.follower or Follower(self.observer)
        return self._to_step(follower.step(frame.image))

    def _look_at_crop(self, crop: Frame) -> SubjectDetection | None:
        """Return what a crop shows; only its points are in pixels of the recording."""
        assert crop.affine is not None
        height, width = crop.image.shape[:2]
        found = self.observer.look_closely(crop.image, (0, 0, width, height))
        if found is None or not found.is_present:
            return None
        normalized = to_normalized(found.points[:, :2], fit_affine((width, height)))
        found.points[:, :2] = to_pixels(normalized, crop.affine)
        return found

    def _to_step(self, found: SubjectDetection | None, has_mask: bool = True) -> Step:
        if found is None:
            nothing = Estimates.of_frame(np.zeros(0), np.zeros(0), np.zeros((0, *self.pose.shape)))
            return Step([nothing], [NO_DETECTIONS], None)
        x, y = self.origin
        left, top, side, _ = found.window
        points = found.points * [1, 1, found.presence] + [x, y, 0]
        seen = Estimates.of_frame(
            np.array([found.presence]), np.array([side]), points[None, :, None]
        )
        if has_mask:
            mask = WindowMask.of_pixels(found.mask, (left + x, top + y, side, side))
            seen = replace(seen, masks=np.array([mask], object))
        return Step([seen], [NO_DETECTIONS], None)

    def _recall(self, earlier: Estimates, row: int) -> SubjectDetection:
        """Return as much of a stored detection as a follower needs."""
        assert earlier.masks is not None
        (x, y), mask = self.origin, earlier.masks[row]
        left, top, width, height = mask.window
        window, pixels = (left - x, top - y, width, height), mask.to_pixels()
        box = mask_box(pixels, window)
        assert box is not None
        return SubjectDetection(
            window, pixels, box, earlier.peaks[row, :, 0], float(earlier.scores[row])
        )
