"""Turn the frames of a clip into poses of the person in a picture."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import torch
from torch import Tensor

from components.ops.image import windows
from components.rendering.bodies.finding import PersonFinder
from components.rendering.bodies.geometry import has_hips, is_shown, measure_size, place_pose
from registry.contract import Landmarks
from registry.findings import Finding, warn

MAX_JUMP = 0.5  # of a crop from one frame to the next, in its sides
KEYFRAME_INTERVAL = 4  # the network sees the frames between only if the motion is not smooth
MAX_MOVE = 0.8  # metres times frames, since the error of a straight path grows with both
CROP_SIZE = 32  # at which frames are compared
PIXEL_NOISE = 0.005  # root mean square, in such a crop
BLENDED = ("window", "hands")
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

    Where the motion is smooth, the poses between the keyframes of a call are interpolated.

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
        self._last_frame: Tensor | None = None
        self._placed = place_pose(source_pose, source_pose, None)
        self._told: set[str] = set()

    @torch.no_grad()
    def __call__(self, frames: Tensor) -> Landmarks:
        poses = list[Landmarks]()
        while len(poses) < len(frames):
            # After a frame without a person, no pose says whom to follow through a whole span.
            is_followed = self._last is not None and self._last_frame is not None
            span = frames[len(poses) :][: KEYFRAME_INTERVAL if is_followed else 1]
            last = self._finder.follow(span[-1:], self._last)
            clip = span if self._last_frame is None else torch.cat((self._last_frame, span))
            between = self._fill(clip, self._last, last)
            poses += [self._place(pose) for pose in (*between, last)]
            self._last_frame = span[-1:].clone()
        return join_poses(poses)

    def _fill(
        self, frames: Tensor, first: Landmarks | None, last: Landmarks | None
    ) -> list[Landmarks | None]:
        """Return the poses of the frames between the first and the last, which have these."""
        gap = len(frames) - 1
        if gap < 2:
            return []
        if first is not None and last is not None and _is_smooth(frames, first, last):
            return [_blend(first, last, step / gap) for step in range(1, gap)]
        half = gap // 2
        middle = self._finder.follow(frames[half : half + 1], first)
        before = self._fill(frames[: half + 1], first, middle)
        return [*before, middle, *self._fill(frames[half:], middle, last)]

    def _place(self, pose: Landmarks | None) -> Landmarks:
        last, self._last = self._last, pose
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


def _is_smooth(frames: Tensor, first: Landmarks, last: Landmarks) -> bool:
    """Return whether the joints move little, and the frames lie between the first and the last."""
    xy, later = (pose.xy * pose.extra["half_size"] for pose in (first, last))
    weights = torch.minimum(first.extra["confidence"], last.extra["confidence"])
    moved = (weights * (later - xy).norm(dim=-1)).max() / measure_size(xy, has_hips(first))
    if moved * (len(frames) - 1) > MAX_MOVE or not torch.equal(is_shown(first), is_shown(last)):
        return False
    window = first.extra["window"][0]
    crops = torch.cat([windows.cut(frame, window, CROP_SIZE) for frame in frames.split(1)])
    distances = (crops[:, None] - crops[[0, -1]]).square().mean(dim=(2, 3, 4)).sqrt()
    return bool(distances[1:-1].max() <= distances[0, 1] + PIXEL_NOISE)


def _blend(first: Landmarks, last: Landmarks, share: float) -> Landmarks:
    """Return the pose at this share of the way, with the other fields of the nearer one."""
    nearer = first if share < 0.5 else last
    blended = {name: torch.lerp(first.extra[name], last.extra[name], share) for name in BLENDED}
    xy = torch.lerp(first.xy, last.xy, share)
    return replace(nearer, xy=xy, extra={**nearer.extra, **blended})


def _is_far(pose: Landmarks, last: Landmarks) -> bool:
    new, old = pose.extra["window"][0], last.extra["window"][0]
    return bool(((new[:, 2] - old[:, 2]).abs() > 2 * MAX_JUMP * old.diagonal()).any())
