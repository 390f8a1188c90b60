"""Turn the frames of a clip into poses of the person in a picture."""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor

from components.rendering.bodies.finding import PersonFinder
from components.rendering.bodies.geometry import place_pose
from registry.contract import Landmarks
from registry.findings import Finding, warn

MAX_JUMP = 0.5  # of a crop from one frame to the next, in its sides
LOST = Finding(
    "lost_person",
    "no person is found in some frames of the clip, and the result stands still there.",
)
JUMPED = Finding(
    "other_person",
    "the person of the clip jumps to another place, and may be somebody else there. To keep to one "
    "person, give a box around them with --driving-box.",
)


class ClipDriver:
    """Follows one person through the frames (T, 3, H, W) of all its calls, and returns the poses.

    Args:
        finder: finds that person.
        source_pose: that of the picture.
        initial: the frame (1, 3, H, W) whose person gets the place and the size of the picture's.
            If it shows nobody, the first frame with a person serves. With None, the frames are
            fitted into the picture instead.
    """

    def __init__(
        self, finder: PersonFinder, source_pose: Landmarks, initial: Tensor | None
    ) -> None:
        self._finder, self._source_pose = finder, source_pose
        self._is_anchored = initial is not None
        self._anchor = None if initial is None else finder.find(initial)
        self._last = self._anchor
        self._placed = place_pose(source_pose, source_pose, None)
        self._told: set[str] = set()

    @torch.no_grad()
    def __call__(self, frames: Tensor) -> Landmarks:
        return join_poses([self._follow(frame) for frame in frames.split(1)])

    def _follow(self, frame: Tensor) -> Landmarks:
        last, pose = self._last, self._finder.follow(frame, self._last)
        self._last = pose
        if pose is None:
            self._warn_once(LOST)
            return self._placed
        if last is not None and last is not self._anchor and _is_far(pose, last):
            self._warn_once(JUMPED)
        if self._is_anchored and self._anchor is None:
            self._anchor = pose
        self._placed = place_pose(pose, self._source_pose, self._anchor)
        return self._placed

    def _warn_once(self, finding: Finding) -> None:
        if finding not in self._told:
            self._told.add(finding)
            warn(finding, stacklevel=4)


def join_poses(poses: Sequence[Landmarks]) -> Landmarks:
    """Return single poses as a batch, without their heatmaps."""
    extra = {name: torch.cat([pose.extra[name] for pose in poses]) for name in poses[0].extra}
    xy, score = (torch.cat([getattr(pose, name) for pose in poses]) for name in ("xy", "score"))
    return Landmarks(xy=xy, score=score, extra=extra)


def _is_far(pose: Landmarks, last: Landmarks) -> bool:
    new, old = pose.extra["window"][0], last.extra["window"][0]
    return bool(((new[:, 2] - old[:, 2]).abs() > 2 * MAX_JUMP * old.diagonal()).any())
