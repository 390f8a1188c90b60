"""The chain of a model: frames go through locator, crop and network, a few at a time."""

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import NamedTuple

import numpy as np

from components.data.formats.regions import Region
from components.data.media.frame import Frame
from registry.instances import Detections
from registry.runtime.threads import is_thread_safe
from zoo.tracking.inference.chain.appearance import describe
from zoo.tracking.inference.chain.backend import Mapper, share_cores
from zoo.tracking.inference.chain.cuts import split_scenes
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.flow import carry_poses, near_poses
from zoo.tracking.inference.chain.following import Follower
from zoo.tracking.inference.chain.keyframes import (
    bisect_frames,
    detect_in_keyframes,
    find_missed_frames,
)
from zoo.tracking.inference.chain.left_right import Pairs
from zoo.tracking.inference.chain.locators import Locator, TopDown
from zoo.tracking.inference.chain.pose import ForwardPass, PoseEstimator
from zoo.tracking.inference.chain.presence import is_clear
from zoo.tracking.inference.chain.scenery import Scenery
from zoo.tracking.inference.chain.zoom import choose_zoom, score_estimates

# In sides of a usual crop: a view around a faint detection, and a frame that is taken as a whole.
WIDER_VIEW, MAX_WHOLE_VIEW = 1.3, 2.0
# Both ends of a chunk are keyframes, so the flow only saves work in long chunks.
INTERVALS_PER_CHUNK, FLOW_MEMORY_FACTOR = 8, 4

_Seen = tuple[Estimates, Detections]  # of one frame


class Step(NamedTuple):
    """What the chain made of a few consecutive frames.

    Attributes:
        estimates: the instances of each frame.
        detections: all detections of each frame, also those that were not kept.
        first_pass: the first batch of crops with its landmarks; None if nothing was detected.
        shots: if cuts divide the frames, the step of each shot, which has a first batch of its own.
    """

    estimates: list[Estimates]
    detections: list[Detections]
    first_pass: ForwardPass | None
    shots: Sequence[Step] = ()


@dataclass(frozen=True)
class Chain:
    """Finds the poses of the instances in frames. Tracking and decoding take its estimates.

    Attributes:
        detection: finds and crops the instances.
        pose: finds the keypoints of each crop.
        use_keyframes: whether the frames are consecutive ones of a single animal, so that the
            detector need only see some of them.
        zoom: how many times as large the animals are as in the training frames.
        zoom_each: whether the frames may be unrelated, so that an unclear one gets its own zoom.
        follows: whether the frames are consecutive ones of several animals; see ``Follower``.
        describes: whether the estimates get the appearance of their instances.
        region: all that it sees of a frame. Its estimates are still in pixels of the whole frame.
        flow_interval: above 1, the frames are consecutive, and optical flow carries the points
            between keyframes that are at most so far apart. It replaces the other two shortcuts.
        films_people: whether the frames are consecutive ones of people, whose left and right joints
            are easily confused.
    """

    detection: Locator
    pose: PoseEstimator
    use_keyframes: bool = False
    zoom: float = 1.0
    zoom_each: bool = False
    follows: bool = False
    describes: bool = False
    region: Region | None = None
    flow_interval: int = 1
    films_people: bool = False

    @property
    def pairs(self) -> Pairs:
        """The left and right keypoints that are told apart over time."""
        model = self.pose.model
        is_decoded = self.films_people and model.decode_over_time
        return model.keypoints.get("flip_pairs", ()) if is_decoded else ()

    def frames_per_task(self, size: Sequence[int]) -> int:
        """Return how many frames with these two sides in pixels make one step."""
        if self.flow_interval == 1:
            return self.detection.frames_per_task(size)
        count = INTERVALS_PER_CHUNK * self.flow_interval + 1
        if not self.detection.is_top_down:  # its frames come at the model's size
            return count
        megapixels = FLOW_MEMORY_FACTOR * self.pose.model.predict_thresholds.max_chunk_megapixels
        return min(count, max(round(megapixels * 1e6) // math.prod(size), 1))

    @property
    def origin(self) -> tuple[int, int]:
        """The pixel of a whole frame at which its region begins."""
        return (0, 0) if self.region is None else self.region.origin

    def restart(self, earlier: Estimates | None = None) -> Chain:
        """Return a chain for the frames after some estimates; this one has no memory."""
        return self

    def stream(self, frames: Iterable[Frame], mapper: Mapper = map) -> Iterator[Step]:
        """Yield the steps of any number of frames in order; ``mapper`` may work ahead."""
        frames = iter(frames)
        tasks = (
            [first, *islice(frames, self.frames_per_task(first.image.shape[:2]) - 1)]
            for first in frames
        )
        return mapper(self.step, tasks)

    def iter_estimates(self, frames: Iterable[Frame]) -> Iterator[Estimates]:
        """Yield the instances of each frame; except on MPS, threads work ahead."""
        with share_cores(is_thread_safe(self.pose.model)) as mapper:
            for step in self.stream(frames, mapper):
                yield from step.estimates

    def step(self, frames: Sequence[Frame]) -> Step:
        """Return the instances of a few frames, computed in this thread."""
        shots = [self._step_in_shot(list(shot)) for _, shot in split_scenes(frames)]
        return join_steps(shots)._replace(shots=shots if len(shots) > 1 else ())

    def _step_in_shot(self, frames: Sequence[Frame]) -> Step:
        frames = self._cut(frames)
        uses_flow = self.flow_interval > 1 and len({frame.image.shape for frame in frames}) == 1
        step = self._carry(frames) if uses_flow else self._look_again(frames, self._find(frames))
        for t, (frame, found) in enumerate(zip(frames, step.estimates)):
            if self.describes:
                found = replace(found, appearance=describe(frame, found))
            if self.region is not None:
                offset = np.array([*self.origin, 0], np.float32)
                found = replace(found, peaks=found.peaks + offset)
            step.estimates[t] = found
        return step

    def with_scenery(self, sample: Sequence[Frame]) -> Chain:
        """Return a chain that ignores the objects in some frames of its video, if it can tell."""
        detection = self.detection
        if not isinstance(detection, TopDown) or (count := detection.num_individuals) is None:
            return self
        limits, frames = detection.thresholds, self._cut(sample)
        found = self._estimate(frames, detection.detect(frames, self.zoom)).estimates
        clear = [each.select(is_clear(each, limits)) for each in found]
        images = [frame.image for frame in frames]
        scenery = Scenery.from_samples(images, clear, count, limits.scenery_tolerance)
        return replace(self, detection=replace(detection, scenery=scenery))

    def _cut(self, frames: Sequence[Frame]) -> Sequence[Frame]:
        region = self.region
        return frames if region is None else [Frame(region.cut(each.image)) for each in frames]

    def _carry(self, frames: Sequence[Frame]) -> Step:
        """Run the networks on keyframes, and on those between that the flow cannot reach."""
        detection, thresholds, passes = self.detection, self.pose.model.predict_thresholds, []
        if not detection.is_top_down:
            pairs = zip(frames, detection.detect(frames, self.zoom))
            frames = [crop for pair in pairs for crop in detection.crop(*pair)]

        ends: dict[int, tuple[Estimates, Estimates]] = {}  # by frame, its last two keyframes

        def compute(indices: list[int]) -> list[_Seen]:
            # A model errs otherwise on a mirror image, so neighbouring keyframes check each other.
            # The parity of an index's bits, unlike its own, also varies at an even spacing.
            mirrored = [t for t in indices if self.pairs and t.bit_count() % 2]
            plain = [t for t in indices if t not in mirrored]
            seen = dict(zip(plain + mirrored, look(plain, False) + look(mirrored, True)))
            return [seen[t] for t in indices]

        def look(indices: list[int], mirror: bool) -> list[_Seen]:
            if not indices:
                return []
            chosen, around = [frames[t] for t in indices], [ends.get(t) for t in indices]
            step = self._look_at_keyframes(chosen, around, mirror)
            passes.append(step.first_pass)
            return list(zip(step.estimates, step.detections))

        def fill(first: int, last: int, one: _Seen, other: _Seen) -> list[_Seen] | None:
            between = carry_poses(
                frames[first : last + 1], one[0], other[0], thresholds, self.pairs
            )
            if between is None:
                ends.update(dict.fromkeys(range(first + 1, last), (one[0], other[0])))
            return None if between is None else [(each, one[1]) for each in between]

        seen, _ = bisect_frames(compute, fill, len(frames), self.flow_interval)
        first_pass = next((each for each in passes if each is not None), None)
        estimates = [each for each, _ in seen]
        if (
            self.follows
            and isinstance(detection, TopDown)
            and (detection.given_count or self.films_people)
        ):
            estimates = Follower(detection, self.pose, self.zoom).complete(frames, estimates)
        return Step(estimates, [each for _, each in seen], first_pass)

    def _look_at_keyframes(
        self, frames: Sequence[Frame], ends: Sequence[Sequence[Estimates] | None], mirror: bool
    ) -> Step:
        """Return the instances of keyframes; ``ends`` has those of the two around each, if any."""
        detections = self.detection.detect(frames, self.zoom)
        if self.detection.is_top_down:  # whatever the keyframes around a frame lack is not tried
            detections = [near_poses(*pair) for pair in zip(detections, ends)]
        return self._look_again(frames, self._estimate(frames, detections, mirror))

    def _look_again(self, frames: Sequence[Frame], step: Step) -> Step:
        """Return a step in which the frames without a clear instance have had a second look."""
        has_fallback = self.pose.model.predict_thresholds.fallback_score_ratio
        for t, (frame, found) in enumerate(zip(frames, step.estimates)):
            if self.zoom_each:
                found = self._find_at_own_zoom(frame, found)
            if self.detection.is_top_down and has_fallback:
                found = self._find_in_wider_view(frame, found, step.detections[t])
            step.estimates[t] = found
        return step

    def _find_at_own_zoom(self, frame: Frame, found: Estimates) -> Estimates:
        """Return a frame's instances at another zoom, if only that one shows them clearly."""
        detection = self.detection
        assert isinstance(detection, TopDown)
        expected, ratio = detection.min_mean_score, detection.thresholds.own_zoom_score_ratio
        if score_estimates(detection, found) >= ratio * expected:
            return found
        # Many photographs are unclear for other reasons, so the zooms are compared by quick passes.
        if (zoom := choose_zoom(detection, self.pose.quick(), [frame])) == self.zoom:
            return found
        [other] = self._estimate([frame], detection.detect([frame], zoom)).estimates
        return other if score_estimates(detection, other) >= expected else found

    def _find_in_wider_view(self, frame: Frame, found: Estimates, seen: Detections) -> Estimates:
        """Return a frame's instances; if none is clear, one that the pose network finds alone."""
        detection = self.detection
        assert isinstance(detection, TopDown)
        limits, crop_sides = detection.thresholds, detection.detector.crop_sides
        if (found.scores >= limits.min_presence).any() or crop_sides is None:
            return found
        size, side = np.array(frame.image.shape[1::-1]), self.zoom * crop_sides[1]
        if size.max() <= MAX_WHOLE_VIEW * side:
            center, wider = (size - 1) / 2, max(size.max(), side)
        elif len(seen):
            center, wider = seen.centers[0], WIDER_VIEW * side
        else:
            return found
        score, views = np.array([max(limits.min_presence, limits.min_instance_score)], "f"), []
        for each in (wider, side):  # the first view tells where to put the second
            crop = Detections(center[None], np.array([each]), score)
            peaks, _ = self.pose.estimate(detection.crop(frame, crop))
            views.append(view := Estimates.of_frame(score, crop.sides, peaks))
            center = (view.xy[0].min(axis=0) + view.xy[0].max(axis=0)) / 2
        best = max(views, key=lambda view: float(view.keypoint_scores.mean()))
        needed = limits.fallback_score_ratio * detection.min_mean_score
        return best if best.keypoint_scores.mean() >= needed else found

    def _find(self, frames: Sequence[Frame]) -> Step:
        if self.follows and isinstance(self.detection, TopDown):
            follower = Follower(self.detection, self.pose, self.zoom, guides_always=not self.pairs)
            return Step(follower.run(frames), follower.detections, follower.first_pass)
        if not self.use_keyframes or len({frame.image.shape for frame in frames}) > 1:
            return self._estimate(frames, self.detection.detect(frames, self.zoom))
        thresholds = self.pose.model.predict_thresholds
        detections, is_keyframe = detect_in_keyframes(
            lambda t: self.detection.detect([frames[t]], self.zoom)[0], len(frames), thresholds
        )
        step = self._estimate(frames, detections)
        scores = np.array([each.keypoint_scores.mean(axis=1).sum() for each in step.estimates])
        if len(missed := find_missed_frames(scores, is_keyframe, thresholds.keyframe_score_ratio)):
            again = [frames[t] for t in missed]
            redone = self._estimate(again, self.detection.detect(again, self.zoom))
            for t, found in zip(missed, redone.estimates):
                step.estimates[t] = found
        return step

    def _estimate(
        self, frames: Sequence[Frame], detections: list[Detections], mirror: bool = False
    ) -> Step:
        """Crop the detections of each frame, and find their poses in batches."""
        listed = [self.detection.shortlist(found) for found in detections]
        pairs = zip(frames, listed, strict=True)
        crops = (crop for frame, found in pairs for crop in self.detection.crop(frame, found))
        batches, first_pass = [np.empty((0, *self.pose.shape), np.float32)], None
        estimate = self.pose.estimate_mirrored if mirror else self.pose.estimate
        while batch := list(islice(crops, self.pose.batch_size)):
            peaks, forward_pass = estimate(batch)
            batches.append(peaks)
            first_pass = first_pass or forward_pass
        starts = np.cumsum([len(found) for found in listed])[:-1]
        estimates = [
            self.detection.select(Estimates.of_frame(found.scores, found.sides, frame_peaks))
            for found, frame_peaks in zip(listed, np.split(np.concatenate(batches), starts))
        ]
        return Step(estimates, detections, first_pass)


def join_steps(steps: Sequence[Step]) -> Step:
    """Return consecutive steps as one."""
    return Step(
        [found for step in steps for found in step.estimates],
        [found for step in steps for found in step.detections],
        next((step.first_pass for step in steps if step.first_pass is not None), None),
    )
