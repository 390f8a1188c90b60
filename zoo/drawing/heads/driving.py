"""Turn the poses of a clip's head into those of the head in a picture."""

from dataclasses import replace

import torch
from torch import Tensor

from components.rendering.relative_motion import relative_motion
from registry.contract import Landmarks
from registry.findings import Finding, find_user_stacklevel, warn
from zoo.drawing.heads import crops
from zoo.drawing.heads.following import HeadFollower
from zoo.drawing.heads.painting import limit_change

MAX_SHIFT, MAX_GROWTH = 0.15, 0.1  # of the drawn head, in a crop that is 2 wide and as a logarithm
LOST = "the head is not found in some frames of the clip, and the result stands still there."


class HeadDriver:
    """Returns the picture's poses for the frames (T, 3, H, W) of all its calls.

    Args:
        follow: gives the poses of the clip's head.
        source_pose: that of the picture.
        anchor: the pose of the clip to which the motion is relative; by default, its first.
        is_relative: otherwise, the poses are copied.
        adapt_scale: see ``relative_motion``.
        limit: keep the poses near the source's, as a warp needs.
    """

    def __init__(
        self,
        follow: HeadFollower,
        source_pose: Landmarks,
        anchor: Landmarks | None,
        *,
        is_relative: bool,
        adapt_scale: bool,
        limit: bool,
    ) -> None:
        self._follow, self._anchor, self._limit = follow, anchor, limit
        self._source_pose = self._placed = source_pose
        self._is_relative, self._adapt_scale = is_relative, adapt_scale
        self._has_warned = False

    @torch.no_grad()
    def __call__(self, frames: Tensor) -> Landmarks:
        poses = []
        for pose in self._follow(frames):
            if pose is not None:
                self._placed = self._place(pose)
            elif not self._has_warned:
                self._has_warned = True
                warn(Finding("lost_head", LOST), stacklevel=find_user_stacklevel())
            poses.append(self._placed)
        joined: Landmarks = crops.concatenate(poses)
        return joined

    def _place(self, pose: Landmarks) -> Landmarks:
        """Return a frame's pose as the source takes it."""
        self._anchor = self._anchor or pose
        # All poses are seen from the anchor's crop, so the crops' own motion has no effect.
        anchor, source = crops.to_crop(self._anchor), crops.to_crop(self._source_pose)
        xy = crops.to_crop(pose, self._anchor.extra["window"][0]).xy
        # The body stays where the picture has it, so the head must not travel far.
        (centre, spread), (rest, size) = crops.measure(xy), crops.measure(anchor.xy)
        growth = MAX_GROWTH * ((spread / size).log() / MAX_GROWTH).tanh()
        shift = MAX_SHIFT * ((centre - rest) / MAX_SHIFT).tanh()
        pose = replace(pose, xy=rest + shift + (xy - centre) * size / spread * growth.exp())
        if self._is_relative:
            pose = relative_motion(source, pose, anchor, self._adapt_scale)
        else:
            pose = replace(pose, xy=crops.align(pose.xy, anchor.xy, source.xy))
        if self._limit:
            moved = pose.xy.mean(dim=1) - source.xy.mean(dim=1)
            pose = replace(pose, xy=limit_change(pose.xy[0], source.xy[0])[None] + moved)
        return crops.to_picture(pose, self._source_pose.extra["window"][0])
