"""Find several animals in consecutive frames, each guided by its pose in the frame before.

That pose keeps the points off a neighbour, and spares most rotated copies and most detections.
Where the detector loses an animal, as under another one, it is looked for where it was.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from itertools import pairwise
from typing import NamedTuple

import numpy as np

from components.data.media.frame import Frame
from registry.assignment import match
from registry.instances import Detections
from registry.thresholds import PredictThresholds
from registry.type_aliases import Array
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.inference.chain.pose import ForwardPass, PoseEstimator
from zoo.tracking.inference.chain.presence import MAX_CONTACT_DISTANCE


class _Found(NamedTuple):
    """Instances of one frame: their crops, and their peaks (M, K, P, 3)."""

    crops: Detections
    peaks: Array

    @property
    def xy(self) -> Array:
        return self.peaks[:, :, 0, :2]

    @property
    def mean_score(self) -> Array:
        return self.peaks[:, :, 0, 2].mean(axis=1)

    def take(self, rows: Array) -> _Found:
        return _Found(self.crops[rows], self.peaks[rows])

    def join(self, other: _Found) -> _Found:
        fields = ((each.centers, each.sides, each.scores) for each in (self.crops, other.crops))
        crops = Detections(*map(np.concatenate, zip(*fields)))
        return _Found(crops, np.concatenate((self.peaks, other.peaks)))

    def to_estimates(self) -> Estimates:
        return Estimates.of_frame(self.crops.scores, self.crops.sides, self.peaks)


@dataclass
class Follower:
    """Works through one run of frames; it knows nothing of other runs, so these can be parallel.

    Attributes:
        detection, pose, zoom: as in ``Chain``; the pose estimator must take guides.
        guides_always: if not, a pose is guided only near another one, or where it was lost. Guides
            hide the other peaks of a heatmap, such as a walker's second foot.
        detections: of each frame so far; where the detector was spared, the crops.
        first_pass: the first batch of crops with its landmarks.
    """

    detection: TopDown
    pose: PoseEstimator
    zoom: float
    guides_always: bool = True
    detections: list[Detections] = field(default_factory=list)
    first_pass: ForwardPass | None = None

    @property
    def thresholds(self) -> PredictThresholds:
        """Those of the model."""
        return self.detection.thresholds

    def run(self, frames: Sequence[Frame]) -> list[Estimates]:
        """Return the instances of each frame."""
        nothing = Detections(*(np.zeros(shape, np.float32) for shape in ((0, 2), 0, 0)))
        last, found, is_stable = self._estimate(frames[0], nothing), [], False
        for t, frame in enumerate(frames):
            if is_stable and t % self.thresholds.detection_interval:
                followed = self._follow(frame, last, self._needs_guides(last))
                if is_stable := self._is_stable(followed, last):
                    self.detections.append(last.crops)
                    found.append(last := followed)
                    continue
            last, is_stable = self._search(frame, last)
            found.append(last)
        if self.detection.given_count:  # an animal that was found again tells where it came from
            for t in reversed(range(len(frames) - 1)):
                found[t] = self._recover(frames[t], found[t], found[t + 1])
        return [self.detection.conclude(each.to_estimates()) for each in found]

    def complete(self, frames: Sequence[Frame], estimates: Sequence[Estimates]) -> list[Estimates]:
        """Return the instances of each frame, with those that are seen where a neighbour has them.

        This serves frames that were not followed one by one.
        """
        found = [self._reopen(each) for each in estimates]
        completed = list(estimates)
        order = range(len(frames))
        for neighbour, t in (*pairwise(order), *pairwise(reversed(order))):
            recovered = self._recover(frames[t], found[t], found[neighbour])
            is_whole = len(recovered.peaks) >= len(found[t].peaks)
            if is_whole and not np.array_equal(recovered.xy, found[t].xy):
                found[t] = recovered
                completed[t] = self.detection.conclude(recovered.to_estimates())
        return completed

    def _reopen(self, found: Estimates) -> _Found:
        """Return concluded instances with crops around their poses, and their scores unrated."""
        centers = (found.xy.min(axis=1) + found.xy.max(axis=1)) / 2
        ratings = self.detection.rate(replace(found, scores=np.ones_like(found.scores)))
        scores = np.divide(found.scores, ratings, out=found.scores.copy(), where=ratings > 0)
        return _Found(Detections(centers, found.sides, scores), found.peaks)

    def _search(self, frame: Frame, last: _Found) -> tuple[_Found, bool]:
        """Return the instances by the detector, and whether all animals continue without doubt."""
        [detections], count = self.detection.detect([frame], self.zoom), self.detection.given_count
        self.detections.append(detections)
        listed = detections if count else self.detection.shortlist(detections)
        distances = np.linalg.norm(last.crops.centers[:, None] - listed.centers, axis=-1)
        rows, columns = match((distances / listed.sides) ** 2, self.thresholds.max_shift**2)
        seen, shifts = last.take(rows), listed.centers[columns] - last.crops.centers[rows]
        # The detector's centres jitter, so only a larger shift is taken for a move.
        is_fast = distances[rows, columns] > self.thresholds.max_stable_shift * seen.crops.sides
        is_guided = self._needs_guides(last)
        guides = seen.xy + (shifts * is_fast[:, None])[:, None]
        found = self._estimate(frame, listed[columns], guides if is_guided else None)
        is_stable = len(rows) == count and self._is_stable(found, seen)
        has_dropped = found.mean_score < self.thresholds.doubtful_score_ratio * seen.mean_score
        if is_guided:
            self._check(frame, found, is_fast | has_dropped)
        if count:
            found = found.join(self._find_again(frame, last.take(_others(len(last.peaks), rows))))
        kept, new = self._choose(found), listed[_others(len(listed), columns)]
        if count:
            rates = self.detection.rate(kept.to_estimates())
            missing = count - int((rates >= self.thresholds.min_instance_score).sum())
            # A clear detection is tried in any case, since a followed pose may be no animal.
            better = int((new.scores > rates.min(initial=1)).sum())
            spare = self.thresholds.num_spare_detections if missing else 0
            new = new[: max(missing + spare, better)]
        if len(new):
            is_detected = kept.crops.scores >= self.thresholds.min_instance_score
            bonus = np.where(is_detected, self.thresholds.continuity_bonus, 1)
            kept = self._choose(kept.join(self._estimate(frame, new)), np.r_[bonus, [1] * len(new)])
        # A pose that is no animal must not keep the detector from finding one that enters.
        rates = self.detection.rate(kept.to_estimates())
        return kept, is_stable and int((rates >= self.thresholds.min_expected_score).sum()) == count

    def _needs_guides(self, last: _Found) -> bool:
        if self.guides_always:
            return True
        distances = np.linalg.norm(last.crops.centers[:, None] - last.crops.centers, axis=-1)
        np.fill_diagonal(distances, np.inf)
        return bool((distances < MAX_CONTACT_DISTANCE * last.crops.sides).any())

    def _follow(self, frame: Frame, last: _Found, is_guided: bool = True) -> _Found:
        """Return the poses near those of a neighbouring frame; their crops move with them."""
        crops, peaks = found = self._estimate(frame, last.crops, last.xy if is_guided else None)
        centers = crops.centers + np.median(found.xy - last.xy, axis=1)
        return _Found(Detections(centers, crops.sides, crops.scores), peaks)

    def _is_stable(self, found: _Found, last: _Found) -> bool:
        """Return whether each pose is that of the same row, nearly as sure and hardly moved."""
        min_scores = self.thresholds.doubtful_score_ratio * last.mean_score
        is_stable = (found.mean_score >= min_scores).all()
        max_moves = self.thresholds.max_stable_shift * last.crops.sides
        is_stable &= (_moves(found.xy, last.xy) < max_moves).all()
        return bool(is_stable) and len(self._choose(found).peaks) == len(last.peaks)

    def _check(self, frame: Frame, found: _Found, is_doubtful: Array) -> None:
        """Replace doubtful poses by unguided ones, unless these are less clear or of others."""
        rows = np.flatnonzero(is_doubtful)
        free = self._estimate(frame, found.crops[rows])
        for row, peaks, xy, mean_score in zip(rows, free.peaks, free.xy, free.mean_score):
            others = np.delete(found.xy, row, axis=0)
            is_clear = mean_score > self.thresholds.doubtful_score_ratio * found.mean_score[row]
            if is_clear and not self.detection.lies_on(xy, others, found.crops.sides[row]):
                found.peaks[row] = peaks

    def _find_again(self, frame: Frame, lost: _Found) -> _Found:
        """Return those animals of a neighbouring frame that can be seen near their places there."""
        if not len(lost.peaks):
            return lost
        found = self._follow(frame, lost)
        found.crops.scores[:] = self.thresholds.followed_score
        expected = np.maximum(lost.mean_score, self.detection.min_mean_score)
        is_near = _moves(found.xy, lost.xy) < self.thresholds.max_stable_shift * lost.crops.sides
        is_visible = found.mean_score >= self.thresholds.lost_score_ratio * expected
        if not self.detection.given_count:  # nothing but a clear pose says that it is still there
            is_visible &= found.mean_score >= self.detection.min_mean_score
        return found.take(is_near & is_visible)

    def _recover(self, frame: Frame, found: _Found, later: _Found) -> _Found:
        """Look for each animal of a neighbouring frame that has no pose near it in this one."""
        moves = _moves(later.xy[:, None], found.xy) / later.crops.sides[:, None]
        lost = later.take(_others(len(later.peaks), match(moves, self.thresholds.max_shift)[0]))
        return self._choose(found.join(self._find_again(frame, lost))) if len(lost.peaks) else found

    def _choose(self, found: _Found, bonus: Array | float = 1.0) -> _Found:
        return found.take(self.detection.choose(found.to_estimates(), bonus))

    def _estimate(self, frame: Frame, crops: Detections, guides: Array | None = None) -> _Found:
        centers = crops.centers.clip(0, np.array(frame.image.shape[1::-1]) - 1)  # it may walk out
        crops = Detections(centers, crops.sides, crops.scores.copy())
        images, size = self.detection.crop(frame, crops), self.pose.batch_size
        batches = [np.empty((0, *self.pose.shape), np.float32)]
        for batch in (slice(start, start + size) for start in range(0, len(images), size)):
            own = None if guides is None else guides[batch]
            peaks, forward_pass = self.pose.estimate(images[batch], own)
            batches.append(peaks)
            self.first_pass = self.first_pass or forward_pass
        return _Found(crops, np.concatenate(batches))


def _others(count: int, rows: Array) -> Array:
    return np.delete(np.arange(count), rows)


def _moves(xy: Array, other: Array) -> Array:
    """Return the median distance between the points of poses (..., K, 2), which broadcast."""
    return np.median(np.linalg.norm(xy - other, axis=-1), axis=-1)
