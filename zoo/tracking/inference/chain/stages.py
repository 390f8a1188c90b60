"""The stages that turn detections into poses, and what they make of a few frames."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import islice
from typing import NamedTuple

import numpy as np

from components.data.media.frame import Frame
from registry.instances import Detections
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.left_right import Pairs
from zoo.tracking.inference.chain.locators import DetectionStage
from zoo.tracking.inference.chain.pose import ForwardPass, PoseEstimator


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
class Stages:
    """The detector and the pose network, with all that a locator must know of the recording.

    Attributes:
        detection: finds and crops the instances.
        pose: finds the keypoints of each crop.
        use_keyframes: whether the frames are consecutive and show a single animal, so that the
            detector need only see some of them.
        zoom: the size of the animals, relative to that in the training frames.
        zoom_each: whether the frames may be unrelated, so that an unclear one gets its own zoom.
        follows: whether the frames are consecutive and show several animals; see ``Follower``.
        films_people: whether the frames are consecutive and show people, whose left and right
            joints are easily confused.
    """

    detection: DetectionStage
    pose: PoseEstimator
    use_keyframes: bool = False
    zoom: float = 1.0
    zoom_each: bool = False
    follows: bool = False
    films_people: bool = False

    @property
    def pairs(self) -> Pairs:
        """The left and right keypoints that are told apart over time."""
        model = self.pose.model
        is_decoded = self.films_people and model.decode_over_time
        return model.keypoints.get("flip_pairs", ()) if is_decoded else ()

    def estimate(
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
