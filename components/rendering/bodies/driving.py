"""Turn the frames of a clip into poses of the person in a picture."""

from collections.abc import Sequence
from dataclasses import replace

import torch
from torch import Tensor

from components.ops.image import windows
from components.rendering.bodies.finding import PersonFinder
from components.rendering.bodies.geometry import has_hips, measure_size, place_pose
from registry.contract import Landmarks
from registry.findings import Finding, warn

MAX_JUMP = 0.5  # of a crop from one frame to the next, in its sides
KEYFRAME_INTERVAL = 4  # the network sees the frames between only if the motion is not smooth
MAX_MOVE = 0.3  # metres times frames, since the error of a straight path grows with both
CROP_SIZE = 32  # at which frames are compared
MAX_BLEND_ERROR = 0.4  # as a share of the difference between two keyframes
PIXEL_NOISE = 0.003  # is allowed on top of that, so that a still person counts as smooth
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
            found = self._follow(frames[len(poses) :])
            poses += [self._place(pose) for pose in found]
            self._last_frame = frames[len(poses) - 1].clone()
        return join_poses(poses)

    def _follow(self, frames: Tensor) -> Sequence[Landmarks | None]:
        """Return the pose of the first of these frames, or those up to the next keyframe."""
        first = self._last
        if first is not None and self._last_frame is not None:
            clip = [self._last_frame, *frames[:KEYFRAME_INTERVAL]]
            if (gap := _count_blended(clip, first.extra["window"][0])) > 1:
                last = self._finder.follow(frames[gap - 1 : gap], first)
                if last is not None and gap * _measure_move(first, last) <= MAX_MOVE:
                    return [_blend(first, last, step / gap) for step in range(1, gap + 1)]
        return [self._finder.follow(frames[:1], first)]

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


def _count_blended(frames: Sequence[Tensor], window: Tensor) -> int:
    """Return how far the next keyframe may lie from the first of these frames (3, H, W).

    Within the window, each frame between the two must look like a linear blend of them.
    """
    crops = torch.cat([windows.cut(frame[None], window, CROP_SIZE) for frame in frames])
    for gap in range(len(crops) - 1, 1, -1):
        shares = torch.linspace(0, 1, gap + 1).to(crops)[:, None, None, None]
        errors = _measure_rms(crops[: gap + 1] - torch.lerp(crops[0], crops[gap], shares))
        if errors.max() <= MAX_BLEND_ERROR * _measure_rms(crops[gap] - crops[0]) + PIXEL_NOISE:
            return gap
    return 1


def _measure_move(first: Landmarks, last: Landmarks) -> float:
    """Return the largest displacement of a joint in metres, weighted by its confidence."""
    xy, later = (pose.xy * pose.extra["half_size"] for pose in (first, last))
    weights = torch.minimum(first.extra["confidence"], last.extra["confidence"])
    return float((weights * (later - xy).norm(dim=-1)).max() / measure_size(xy, has_hips(first)))


def _measure_rms(images: Tensor) -> Tensor:
    return images.square().mean(dim=(-3, -2, -1)).sqrt()


def _blend(first: Landmarks, last: Landmarks, share: float) -> Landmarks:
    """Interpolate two poses linearly. Fields that cannot be blended come from the nearer one."""
    nearer = first if share < 0.5 else last
    blended = {name: torch.lerp(first.extra[name], last.extra[name], share) for name in BLENDED}
    xy = torch.lerp(first.xy, last.xy, share)
    return replace(nearer, xy=xy, extra={**nearer.extra, **blended})


def _is_far(pose: Landmarks, last: Landmarks) -> bool:
    new, old = pose.extra["window"][0], last.extra["window"][0]
    return bool(((new[:, 2] - old[:, 2]).abs() > 2 * MAX_JUMP * old.diagonal()).any())
