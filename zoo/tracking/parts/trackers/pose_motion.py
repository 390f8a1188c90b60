"""A tracker that links instances by their poses and their motion."""

import math
from collections.abc import Callable
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from components.data.media.video import DEFAULT_FPS
from registry.assignment import match
from registry.instances import Identities, Instances, PossibleIdSwitch
from registry.roles import TRACKERS
from registry.type_aliases import Array
from zoo.tracking.parts.trackers import _tracklets
from zoo.tracking.parts.trackers._encounters import Encounters, find_encounters

MIN_MEMORY_FRAMES = 10
MOMENT_S, MIN_MOMENT_FRAMES = 0.5, 3
REUSED = "may be another individual"
MAX_COASTING_FRAMES = 4  # for which a lost animal is expected to keep its velocity
VELOCITY_GAIN = 0.5  # the share of the newest step
GAP_COST = 0.1  # per such frame; a link that costs 1 or more is not made


class Linked(NamedTuple):
    """The instances of a recording, linked by their motion.

    Attributes:
        rows, poses: the instances that have a point.
        packed: the tracklets of each individual, as indices into these.
        step: the usual move from one frame to the next, in body lengths.
        memory: the number of frames for which a tracklet waits for its animal.
        moment: that of a short time, which has one doubt, and one sample of an animal's looks.
    """

    rows: Array
    poses: _tracklets.Poses
    packed: list[list[Array]]
    step: float
    memory: int
    moment: int

    def cut(self, count: int, anchored: Array) -> Encounters:
        """Return the encounters of ``count`` individuals; see `find_encounters`."""
        tracks = [np.concatenate(parts) for parts in self.packed]
        tracks += [np.zeros(0, int)] * (count - len(tracks))
        spacing = self.moment // 2
        return find_encounters(self.poses, tracks, self.step, self.memory, spacing, anchored)

    def to_identities(self, num_instances: int, is_count_known: bool) -> Identities:
        """Return the identities of all instances, with the moments of doubt."""
        individuals = np.full(num_instances, -1)
        for individual, parts in enumerate(self.packed):
            individuals[self.rows[np.concatenate(parts)]] = individual
        count = len(self.packed)
        encounters = self.cut(count, np.zeros(0, int))
        no_evidence = np.zeros(len(encounters.tracks))
        doubts = encounters.find_doubts(
            encounters.tracks, count, lambda a, b: no_evidence, 2 * self.moment, self.moment
        )
        if is_count_known:
            return Identities(individuals, tuple(doubts))
        reuses = {
            (int(self.poses.frames[tracklet[0]]), individual)
            for individual, tracklets in enumerate(self.packed)
            for tracklet in tracklets[1:]
        }
        switches = [PossibleIdSwitch(frame, (each,), REUSED) for frame, each in sorted(reuses)]
        # A newcomer would fit any other free column as well, which is not worth a moment each.
        switches += (
            doubt
            for doubt in doubts
            if reuses.isdisjoint((doubt.frame, each) for each in doubt.individuals)
        )
        return Identities(individuals, tuple(switches))


@TRACKERS.register_module("trackers/pose_motion")
class PoseMotion:
    """Links each pose to the one that an animal's last pose and velocity predict.

    In a whole recording, instances are linked into tracklets, which are packed into as few
    individuals as possible. The time is proportional to the length, and nothing is interpolated.

    With a known number of animals, a lost one is picked up wherever it reappears, and the surplus
    with the lowest scores is discarded. Otherwise what is seen in only a few frames is discarded,
    and a newcomer takes the number of an animal that has left.

    Args:
        body_length: the length of an animal, in sides of its crop.
        memory_s: the seconds for which a tracklet waits for its animal; at least 10 frames.
        dash_speed: the body lengths per second that even a resting animal may take up.
        min_detections: a shorter tracklet is tentative, as it may consist of false detections.
        online_memory_frames: frame by frame, with an unknown number of animals, the frames for
            which a lost animal's number is not given to a newcomer.

    Raises:
        ValueError: an argument is not a positive number.

    Shapes:
        Instances of M poses -> individuals (M,)
    Source: none
    """

    def __init__(
        self,
        *,
        body_length: float = 0.7,
        memory_s: float = 2.0,
        dash_speed: float = 3.0,
        min_detections: int = 5,
        online_memory_frames: int = 50,
    ) -> None:
        self.body_length, self.memory_s, self.dash_speed = body_length, memory_s, dash_speed
        self.min_detections, self.online_memory_frames = min_detections, online_memory_frames
        for name, value in vars(self).items():
            if not 0 < value < math.inf:
                raise ValueError(f"{name} must be a positive number, not {value}.")

    def track(self, instances: Instances, num_individuals: int | None) -> Identities:
        """Return the identities, numbered in the order of first appearance."""
        if (linked := self._link(instances, num_individuals)) is None:
            return Identities(np.full(len(instances), -1))
        return linked.to_identities(len(instances), num_individuals is not None)

    def _link(self, instances: Instances, num_individuals: int | None) -> Linked | None:
        """Link the instances; None if none has a point."""
        rows = np.flatnonzero(np.isfinite(instances.xy).all(axis=-1).any(axis=-1))
        if not len(rows):
            return None
        body_length = self.body_length * float(np.median(instances.sides))
        poses = _tracklets.normalize(
            instances if len(rows) == len(instances) else instances[rows], body_length
        )
        fps, min_length = instances.fps or DEFAULT_FPS, self.min_detections
        memory = max(round(self.memory_s * fps), MIN_MEMORY_FRAMES)
        step = _tracklets.usual_step(poses)
        max_step = max(1.0, 4 * step, self.dash_speed / fps)
        tracklets = _tracklets.link_frames(poses, max_step, memory, min_length)
        if num_individuals is None:
            duration = int(instances.frames[-1] - instances.frames[0]) + 1
            tracklets = [t for t in tracklets if len(t) >= min(min_length, duration // 5)]
        else:
            tracklets = _tracklets.discard_surplus(poses, tracklets, num_individuals, min_length)
        packed = _tracklets.pack(poses, tracklets, min_length)
        moment = max(round(MOMENT_S * fps), MIN_MOMENT_FRAMES)
        return Linked(rows, poses, packed, step, memory, moment)

    def start(self, num_individuals: int | None) -> Callable[[Instances], NDArray[np.int64]]:
        """Return the function that gives the individuals (M,) of each next frame's instances."""
        linker = OnlineLinker(num_individuals, self.online_memory_frames)
        return lambda frame: linker.assign(frame.xy, self.body_length * frame.sides)


class OnlineLinker:
    """Assigns the poses of each frame to rows, by where each row's animal is expected.

    Args:
        num_individuals: the number of rows; a lost animal is then picked up wherever it reappears.
            If None, a newcomer takes a row that has been empty for long, or a new one.
        memory: the number of frames for which a row then waits for its animal.
    """

    def __init__(self, num_individuals: int | None, memory: int) -> None:
        self.num_individuals, self.memory = num_individuals, memory
        self._poses: list[Array] = []  # (K, 2), as last seen
        self._velocities: list[Array] = []  # (2,) in pixels per frame
        self._gaps = np.zeros(0, int)  # frames since then

    def assign(self, poses: Array, body_lengths: Array) -> Array:
        """Return the rows (M,) of the next frame's poses (M, K, 2); lengths (M,) are in pixels."""
        self._gaps += 1
        rows = np.full(len(poses), -1)
        if len(poses) and self._poses:
            found, known = match(self._costs(poses, body_lengths), 1)
            rows[found] = known
        for pose, row in zip(poses[rows >= 0], rows[rows >= 0]):
            step = np.median(pose - self._poses[row], axis=0) / self._gaps[row]
            self._velocities[row] += VELOCITY_GAIN * (step - self._velocities[row])
            self._poses[row], self._gaps[row] = pose, 0
        for index in np.flatnonzero(rows < 0):
            rows[index] = self._admit(poses[index])
        return rows

    def _costs(self, poses: Array, body_lengths: Array) -> Array:
        """Return the costs (M, N) of links: squared distances in body lengths, and gaps."""
        coasting = self._gaps.clip(max=MAX_COASTING_FRAMES)
        expected = np.stack(self._poses) + (np.stack(self._velocities) * coasting[:, None])[:, None]
        distances = np.linalg.norm(poses[:, None] - expected, axis=-1).mean(axis=-1)
        # One that was lost reaches farther, but must not take the animal of a row beside it.
        costs: Array = (distances / body_lengths[:, None]) ** 2 / coasting
        costs += GAP_COST * (coasting - 1)
        return costs

    def _admit(self, pose: Array) -> int:
        """Give a pose that continues none the nearest free row, or a new one."""
        if self.num_individuals is None:
            free = np.flatnonzero(self._gaps > self.memory)
        else:  # rows that were never used come first
            free = np.flatnonzero((self._gaps > 0) & (len(self._poses) == self.num_individuals))
        if len(free):
            row = int(min(free, key=lambda row: float(np.linalg.norm(self._poses[row] - pose))))
            self._poses[row], self._velocities[row], self._gaps[row] = pose, np.zeros(2), 0
            return row
        self._poses.append(pose)
        self._velocities.append(np.zeros(2))
        self._gaps = np.append(self._gaps, 0)
        return len(self._poses) - 1
