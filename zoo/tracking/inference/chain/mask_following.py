"""The locators of a model that masks its subject, such as a student; they need no other network."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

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
from zoo.tracking.inference.chain.estimates import Estimates, WindowMask
from zoo.tracking.inference.chain.locating import Locator
from zoo.tracking.inference.chain.stages import Stages, Step, join_steps

NO_DETECTIONS = Detections(*(np.zeros(shape, np.float32) for shape in ((0, 2), 0, 0)))
# In frames. Online, a subject cannot be followed back to where it has entered.
ONLINE_SEARCH_INTERVAL = 3


def make_observer(model: Model) -> Observer:
    """Return the observer of a loaded model with ``follows_mask``, in evaluation mode."""
    assert model.preprocess is not None
    return Observer(model, require_square(model.preprocess.image_size, "a student"))


@dataclass(frozen=True)
class MaskLocator(Locator):
    """Places each crop around the mask of the frame before. An instance's score is its presence.

    Attributes:
        observer: runs the model on windows of a frame.
        follower: remembers the frames so far.
        is_ordered: whether the frames are consecutive. Otherwise each is searched.
    """

    observer: Observer
    follower: Follower
    is_ordered: bool = True

    is_sequential = True

    def restart(self, earlier: Estimates | None = None) -> MaskLocator:
        history = History()
        if earlier is not None and earlier.masks is not None:
            rows = iter(range(len(earlier.masks)))
            for count in earlier.counts.tolist():
                history = history.after(_recall(earlier, next(rows)) if count else None)
        return replace(self, follower=Follower(self.observer, history, MAX_SEARCH_INTERVAL))

    def start_online(self) -> MaskLocator:
        return replace(self, follower=Follower(self.observer, None, ONLINE_SEARCH_INTERVAL))

    def follow(self, stages: Stages, frames: Iterable[Frame]) -> Iterator[Step]:
        """Yield a step for each frame. A subject that is found again is also followed back."""
        images = (frame.image for frame in frames)
        found = self.follower.follow(images) if self.is_ordered else map(self.follower.find, images)
        return (_to_step(stages, each) for each in found)

    def find(self, stages: Stages, frames: Sequence[Frame]) -> Step:
        """Return the subject in the next frames, without going back."""
        return join_steps([_to_step(stages, self.follower.step(frame.image)) for frame in frames])


@dataclass(frozen=True)
class CroppedMaskLocator(Locator):
    """Centres the model's window on its mask within the crops of a subject finder.

    The estimates have no masks, since the finder has drawn those.
    """

    observer: Observer

    def find(self, stages: Stages, frames: Sequence[Frame]) -> Step:
        found = map(self._find_in_crop, frames)
        return join_steps([_to_step(stages, each, has_mask=False) for each in found])

    def _find_in_crop(self, crop: Frame) -> SubjectDetection | None:
        """Return the subject of a crop; only its points are in pixels of the recording."""
        assert crop.affine is not None
        height, width = crop.image.shape[:2]
        found = self.observer.look_closely(crop.image, (0, 0, width, height))
        if found is None or not found.is_present:
            return None
        normalized = to_normalized(found.points[:, :2], fit_affine((width, height)))
        found.points[:, :2] = to_pixels(normalized, crop.affine)
        return found


def _to_step(stages: Stages, found: SubjectDetection | None, has_mask: bool = True) -> Step:
    if found is None:
        nothing = Estimates.of_frame(np.zeros(0), np.zeros(0), np.zeros((0, *stages.pose.shape)))
        return Step([nothing], [NO_DETECTIONS], None)
    left, top, side, _ = found.window
    points = found.points * [1, 1, found.presence]
    seen = Estimates.of_frame(np.array([found.presence]), np.array([side]), points[None, :, None])
    if has_mask:
        mask = WindowMask.of_pixels(found.mask, (left, top, side, side))
        seen = replace(seen, masks=np.array([mask], object))
    return Step([seen], [NO_DETECTIONS], None)


def _recall(earlier: Estimates, row: int) -> SubjectDetection:
    """Return a stored instance as the detection that a follower remembers."""
    assert earlier.masks is not None
    mask = earlier.masks[row]
    pixels = mask.to_pixels()
    box = mask_box(pixels, mask.window)
    assert box is not None
    points, presence = earlier.peaks[row, :, 0], float(earlier.scores[row])
    return SubjectDetection(mask.window, pixels, box, points, presence)
