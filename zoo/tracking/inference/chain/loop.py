"""The chain of a model: frames go through locator, crop and network, a few at a time."""

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice

from components.data.formats.regions import Region
from components.data.media.frame import Frame
from registry.instances import Detections
from registry.runtime.threads import is_thread_safe
from zoo.tracking.inference.chain.appearance import describe
from zoo.tracking.inference.chain.backend import Mapper, share_cores
from zoo.tracking.inference.chain.cuts import split_scenes
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.flow import carry_poses
from zoo.tracking.inference.chain.following import Follower
from zoo.tracking.inference.chain.keyframes import (
    bisect_frames,
)
from zoo.tracking.inference.chain.locating import Locator
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.inference.chain.presence import is_clear
from zoo.tracking.inference.chain.scenery import Scenery
from zoo.tracking.inference.chain.stages import Stages, Step, join_steps

# Both ends of a chunk are keyframes, so the flow only saves work in long chunks.
INTERVALS_PER_CHUNK = 8
FLOW_MEMORY_FACTOR = 4

_Seen = tuple[Estimates, Detections]  # of one frame


@dataclass(frozen=True)
class Chain(Stages):
    """Takes frames through region, locator, crop and network, and yields their poses.

    Every model has this one chain, and differs only in its locator. Tracking and decoding over time
    take its estimates.

    Attributes:
        locator: decides where the network looks.
        describes: whether the estimates get the appearance of their instances.
        region: the part of each frame that it sees. Its estimates are still in pixels of the whole
            frame.
        flow_interval: above 1, the frames are consecutive, and optical flow carries the points
            between keyframes that are at most so far apart. It replaces ``use_keyframes`` and
            ``follows``.
    """

    locator: Locator = field(default_factory=Locator)
    describes: bool = False
    region: Region | None = None
    flow_interval: int = 1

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
        """Return a chain for a new clip, or for the frames that follow the earlier estimates."""
        if earlier is not None and self.region is not None:
            x, y = self.origin
            earlier = earlier.shift(-x, -y)
        return replace(self, locator=self.locator.restart(earlier))

    def start_online(self) -> Chain:
        """Return a chain whose `step` is given the frames of a new series one by one, in order."""
        return replace(self, locator=self.locator.start_online())

    def stream(self, frames: Iterable[Frame], mapper: Mapper = map) -> Iterator[Step]:
        """Yield the steps of any number of frames in order; ``mapper`` may work ahead."""
        if self.locator.is_sequential:
            return self._follow(frames)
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

    def _follow(self, frames: Iterable[Frame]) -> Iterator[Step]:
        """Yield a step for each frame; the locator begins anew after each cut."""
        for number, shot in split_scenes(frames):
            locator = self.locator.restart() if number else self.locator
            for step in locator.follow(self, map(self._cut, shot)):
                yield self._to_whole_frames(step)

    def _step_in_shot(self, frames: Sequence[Frame]) -> Step:
        frames = list(map(self._cut, frames))
        uses_flow = self.flow_interval > 1 and len({frame.image.shape for frame in frames}) == 1
        step = self._carry(frames) if uses_flow else self.locator.find(self, frames)
        if self.describes:
            pairs = zip(frames, step.estimates)
            described = [replace(each, appearance=describe(frame, each)) for frame, each in pairs]
            step = step._replace(estimates=described)
        return self._to_whole_frames(step)

    def _to_whole_frames(self, step: Step) -> Step:
        """Return a step whose estimates are moved from the region's pixels to the frame's."""
        if self.region is None:
            return step
        return step._replace(estimates=[each.shift(*self.origin) for each in step.estimates])

    def with_scenery(self, sample: Sequence[Frame]) -> Chain:
        """Return a chain that ignores the objects in some frames of its video, if it can tell."""
        detection = self.detection
        if not isinstance(detection, TopDown) or (count := detection.num_individuals) is None:
            return self
        limits = detection.thresholds
        frames = list(map(self._cut, sample))
        found = self.estimate(frames, detection.detect(frames, self.zoom)).estimates
        clear = [each.select(is_clear(each, limits)) for each in found]
        images = [frame.image for frame in frames]
        scenery = Scenery.from_samples(images, clear, count, limits.scenery_tolerance)
        return replace(self, detection=replace(detection, scenery=scenery))

    def _cut(self, frame: Frame) -> Frame:
        return frame if self.region is None else Frame(self.region.cut(frame.image))

    def _carry(self, frames: Sequence[Frame]) -> Step:
        """Run the networks on keyframes, and on those between that the flow cannot reach."""
        detection = self.detection
        thresholds = self.pose.model.predict_thresholds
        passes = []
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
            step = self.locator.find_in_keyframes(self, chosen, around, mirror)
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
