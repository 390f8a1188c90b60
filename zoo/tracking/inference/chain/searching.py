"""The chain of a model whose locator is a search, which looks at squares until a pose is clear."""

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
from zoo.tracking.inference.chain.loop import Chain, Step, join_steps
from zoo.tracking.inference.chain.pose import ForwardPass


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
class SearchChain(Chain):
    """A chain that searches each frame by itself. An instance's score is its pose confidence.

    Attributes:
        search: decides where to look, and who is there.
        is_ordered: whether the frames follow each other, so that a single subject is first looked
            for where it was.
        last: holds that place from one step to the next; see `remembering`.
    """

    search: PoseSearch
    is_ordered: bool = False
    last: list[CropBox] | None = None

    def remembering(self) -> SearchChain:
        """Return a chain whose steps go on from each other, and so must be taken in order."""
        return replace(self, is_ordered=True, last=[])

    def _find(self, frames: Sequence[Frame]) -> Step:
        last = [] if self.last is None else self.last
        return join_steps([self._search_frame(frame, last) for frame in frames])

    def _look_at_keyframes(
        self, frames: Sequence[Frame], ends: Sequence[Sequence[Estimates] | None], mirror: bool
    ) -> Step:
        return self._find(frames)

    def _look_again(self, frames: Sequence[Frame], step: Step) -> Step:
        return step

    def _search_frame(self, frame: Frame, last: list[CropBox]) -> Step:
        passes = list[tuple[CropBox, ForwardPass]]()

        def look(square: CropBox) -> Array:
            [crop] = self.detection.crop(frame, _to_detections([square], [1.0]))
            peaks, forward_pass = self.pose.estimate([crop])
            passes.append((square, forward_pass))
            return np.asarray(peaks[0])

        count = self.detection.num_individuals
        near = last[0] if last and self.is_ordered and count == 1 else None
        found = self.search.find(expand_gray(frame.image), look, count, near)
        last[:] = [each.box for each in found[:1]]
        squares = _to_detections([each.box for each in found], [each.confidence for each in found])
        peaks = np.array([each.peaks for each in found], np.float32).reshape(-1, *self.pose.shape)
        estimates = Estimates.of_frame(squares.scores, squares.sides, peaks)
        of_main = (each for square, each in passes if last and square is last[0])
        return Step([estimates], [squares], next(of_main, None))


def _to_detections(squares: Sequence[CropBox], scores: Sequence[float]) -> Detections:
    centers = np.reshape([each.center for each in squares], (-1, 2))
    return Detections(centers, np.array([each.side for each in squares]), np.array(scores))
