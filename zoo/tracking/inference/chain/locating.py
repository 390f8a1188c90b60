"""The locator of a chain, which decides where the pose network looks in each frame."""

from collections.abc import Iterable, Iterator, Sequence
from typing import ClassVar

import numpy as np

from components.data.media.frame import Frame
from registry.instances import Detections
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.inference.chain.flow import near_poses
from zoo.tracking.inference.chain.following import Follower
from zoo.tracking.inference.chain.keyframes import (
    detect_in_keyframes,
    find_missed_frames,
)
from zoo.tracking.inference.chain.locators import TopDown
from zoo.tracking.inference.chain.stages import Stages, Step
from zoo.tracking.inference.chain.zoom import choose_zoom, score_estimates

# In sides of a usual crop: the view around a faint detection, and the largest frame that is taken
# as one view.
WIDER_VIEW = 1.3
MAX_WHOLE_VIEW = 2.0


class Locator:
    """Places the crops where the detection stage finds instances, which may be the whole frame.

    A subclass places them by the outputs of the pose network. All coordinates are in pixels of
    the frames that it is given.

    Attributes:
        is_sequential: whether each frame depends on all earlier ones of its shot. The chain then
            calls `follow` in place of `find`, and in one thread.
        ranks_instances: whether the instances of a frame come with the main subject first.
    """

    is_sequential: ClassVar[bool] = False
    ranks_instances: ClassVar[bool] = False

    def restart(self, earlier: Estimates | None = None) -> Locator:
        """Return a locator for a new shot, or for the frames that follow the earlier estimates."""
        return self

    def start_online(self) -> Locator:
        """Return a locator for a new series of frames that arrive one at a time, in order."""
        return self

    def follow(self, stages: Stages, frames: Iterable[Frame]) -> Iterator[Step]:
        """Yield a step for each frame of one shot."""
        return (self.find(stages, [frame]) for frame in frames)

    def find(self, stages: Stages, frames: Sequence[Frame]) -> Step:
        """Return the instances of a few frames of one shot."""
        return _look_again(stages, frames, _detect_and_estimate(stages, frames))

    def find_in_keyframes(
        self,
        stages: Stages,
        frames: Sequence[Frame],
        ends: Sequence[Sequence[Estimates] | None],
        mirror: bool,
    ) -> Step:
        """Return the instances of keyframes; ``ends`` has those of the two around each, if any."""
        detections = stages.detection.detect(frames, stages.zoom)
        if stages.detection.is_top_down:  # whatever the keyframes around a frame lack is not tried
            detections = [near_poses(*pair) for pair in zip(detections, ends)]
        return _look_again(stages, frames, stages.estimate(frames, detections, mirror))


def _detect_and_estimate(stages: Stages, frames: Sequence[Frame]) -> Step:
    if stages.follows and isinstance(stages.detection, TopDown):
        follower = Follower(
            stages.detection, stages.pose, stages.zoom, guides_always=not stages.pairs
        )
        return Step(follower.run(frames), follower.detections, follower.first_pass)
    if not stages.use_keyframes or len({frame.image.shape for frame in frames}) > 1:
        return stages.estimate(frames, stages.detection.detect(frames, stages.zoom))
    thresholds = stages.pose.model.predict_thresholds
    detections, is_keyframe = detect_in_keyframes(
        lambda t: stages.detection.detect([frames[t]], stages.zoom)[0], len(frames), thresholds
    )
    step = stages.estimate(frames, detections)
    scores = np.array([each.keypoint_scores.mean(axis=1).sum() for each in step.estimates])
    if len(missed := find_missed_frames(scores, is_keyframe, thresholds.keyframe_score_ratio)):
        again = [frames[t] for t in missed]
        redone = stages.estimate(again, stages.detection.detect(again, stages.zoom))
        for t, found in zip(missed, redone.estimates):
            step.estimates[t] = found
    return step


def _look_again(stages: Stages, frames: Sequence[Frame], step: Step) -> Step:
    """Return a step in which the frames without a clear instance have had a second look."""
    has_fallback = stages.pose.model.predict_thresholds.fallback_score_ratio
    for t, (frame, found) in enumerate(zip(frames, step.estimates)):
        if stages.zoom_each:
            found = _find_at_own_zoom(stages, frame, found)
        if stages.detection.is_top_down and has_fallback:
            found = _find_in_wider_view(stages, frame, found, step.detections[t])
        step.estimates[t] = found
    return step


def _find_at_own_zoom(stages: Stages, frame: Frame, found: Estimates) -> Estimates:
    """Return a frame's instances at another zoom, if only that one shows them clearly."""
    detection = stages.detection
    assert isinstance(detection, TopDown)
    expected, ratio = detection.min_mean_score, detection.thresholds.own_zoom_score_ratio
    if score_estimates(detection, found) >= ratio * expected:
        return found
    # Many photographs are unclear for other reasons, so the zooms are compared by quick passes.
    if (zoom := choose_zoom(detection, stages.pose.quick(), [frame])) == stages.zoom:
        return found
    [other] = stages.estimate([frame], detection.detect([frame], zoom)).estimates
    return other if score_estimates(detection, other) >= expected else found


def _find_in_wider_view(
    stages: Stages, frame: Frame, found: Estimates, seen: Detections
) -> Estimates:
    """Return a frame's instances; if none is clear, one that the pose network finds alone."""
    detection = stages.detection
    assert isinstance(detection, TopDown)
    limits, crop_sides = detection.thresholds, detection.detector.crop_sides
    if (found.scores >= limits.min_presence).any() or crop_sides is None:
        return found
    size, side = np.array(frame.image.shape[1::-1]), stages.zoom * crop_sides[1]
    if size.max() <= MAX_WHOLE_VIEW * side:
        center, wider = (size - 1) / 2, max(size.max(), side)
    elif len(seen):
        center, wider = seen.centers[0], WIDER_VIEW * side
    else:
        return found
    score, views = np.array([max(limits.min_presence, limits.min_instance_score)], "f"), []
    for each in (wider, side):  # the first view tells where to put the second
        crop = Detections(center[None], np.array([each]), score)
        peaks, _ = stages.pose.estimate(detection.crop(frame, crop))
        views.append(view := Estimates.of_frame(score, crop.sides, peaks))
        center = (view.xy[0].min(axis=0) + view.xy[0].max(axis=0)) / 2
    best = max(views, key=lambda view: float(view.keypoint_scores.mean()))
    needed = limits.fallback_score_ratio * detection.min_mean_score
    return best if best.keypoint_scores.mean() >= needed else found
