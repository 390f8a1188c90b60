"""The locator that tries crop boxes until the network finds a confident pose in one."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

import numpy as np
from torch import nn

from components.data.media.frame import Frame
from components.data.media.grayscale import expand_gray
from registry.instances import Detections
from registry.type_aliases import Array
from zoo.tracking.finders.pose_search import CropBox, PoseSearch
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locating import Locator
from zoo.tracking.inference.chain.pose import ForwardPass
from zoo.tracking.inference.chain.stages import Stages, Step, join_steps


class MiddleSquare(nn.Module):
    """Stands in for the detector of a model that finds its single subject by its own points."""

    single = True

    def find_instances(
        self, frames: Sequence[Array], min_score: float, zoom: float
    ) -> list[Detections]:
        """Return the largest square in the middle of each frame."""
        sizes = (np.array([frame.shape[1::-1]]) for frame in frames)
        score = np.ones(1, np.float32)
        return [Detections((size - 1) / 2, size.min(axis=1), score) for size in sizes]


@dataclass(frozen=True, kw_only=True)
class SearchLocator(Locator):
    """Searches each frame by itself. An instance's score is its pose confidence.

    Attributes:
        search: proposes the crop boxes, and decides which of them show a subject.
        is_ordered: whether the frames are consecutive, so that a single subject is first looked
            for in its previous box.
        last: holds that box from one call to the next. With None, each call begins anew, so that
            several threads may call it.
    """

    search: PoseSearch
    is_ordered: bool = False
    last: list[CropBox] | None = None

    ranks_instances = True

    def start_online(self) -> SearchLocator:
        return replace(self, is_ordered=True, last=[])

    def find(self, stages: Stages, frames: Sequence[Frame]) -> Step:
        last = [] if self.last is None else self.last
        return join_steps([self._search_frame(stages, frame, last) for frame in frames])

    def find_in_keyframes(
        self,
        stages: Stages,
        frames: Sequence[Frame],
        ends: Sequence[Sequence[Estimates] | None],
        mirror: bool,
    ) -> Step:
        return self.find(stages, frames)

    def _search_frame(self, stages: Stages, frame: Frame, last: list[CropBox]) -> Step:
        passes = list[tuple[CropBox, ForwardPass]]()

        def look(box: CropBox) -> Array:
            [crop] = stages.detection.crop(frame, _to_detections([box], [1.0]))
            peaks, forward_pass = stages.pose.estimate([crop])
            passes.append((box, forward_pass))
            return np.asarray(peaks[0])

        count = stages.detection.num_individuals
        near = last[0] if last and self.is_ordered and count == 1 else None
        found = self.search.find(expand_gray(frame.image), look, count, near)
        last[:] = [each.box for each in found[:1]]
        boxes = _to_detections([each.box for each in found], [each.confidence for each in found])
        peaks = np.array([each.peaks for each in found], np.float32).reshape(-1, *stages.pose.shape)
        estimates = Estimates.of_frame(boxes.scores, boxes.sides, peaks)
        of_main = (each for box, each in passes if last and box is last[0])
        return Step([estimates], [boxes], next(of_main, None))


def _to_detections(boxes: Sequence[CropBox], scores: Sequence[float]) -> Detections:
    centers = np.reshape([each.center for each in boxes], (-1, 2))
    return Detections(centers, np.array([each.side for each in boxes]), np.array(scores))
