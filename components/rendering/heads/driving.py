"""Turn the frames of a clip into poses of the head in a picture."""

from collections.abc import Callable, Sequence
from dataclasses import replace

import torch
from torch import Tensor
from torch.nn import functional as F

from components.rendering.heads import crops
from components.rendering.heads.painting import limit_change
from components.rendering.relative_motion import relative_motion
from registry.contract import Landmarks
from registry.findings import Finding, warn
from registry.protocols import InstanceDetector

SLACK = 0.1  # of its side; the crop stays still while the detector's differs by less
MAX_SHIFT, MAX_GROWTH = 0.15, 0.1  # of the drawn head, in a crop that is 2 wide and as a logarithm
LOST = "the {noun} is not found in some frames of the clip, and the result stands still there."


class HeadDriver:
    """Follows one head through the frames (T, 3, H, W) of all its calls, and returns the poses.

    Args:
        detector: finds the heads.
        look: returns the poses of some pictures (3, H, W), each in a box.
        source_pose: that of the picture.
        initial: the frame (1, 3, H, W) to which the motion is relative; if it shows no head, the
            first frame with one. With None, the poses are copied.
        adapt_scale: see ``relative_motion``.
        box: (left, top, width, height) in pixels, in which the head is first found.
        limit: keep the poses near the source's, as a warp needs.
    """

    def __init__(
        self,
        detector: InstanceDetector,
        look: Callable[[Sequence[Tensor], Sequence[crops.Box]], list[Landmarks]],
        source_pose: Landmarks,
        initial: Tensor | None,
        adapt_scale: bool,
        box: Sequence[int] | None,
        limit: bool,
    ) -> None:
        self._detector, self._look, self._box, self._limit = detector, look, box, limit
        self._source_pose = self._placed = source_pose
        self._is_relative, self._adapt_scale = initial is not None, adapt_scale
        self._head: Tensor | None = None
        self._anchor: Landmarks | None = None
        self._has_others = self._has_warned = False
        if initial is not None:
            [self._anchor] = self._find(initial)

    @torch.no_grad()
    def __call__(self, frames: Tensor) -> Landmarks:
        poses = []
        for pose in self._find(frames):
            if pose is not None:
                self._placed = self._place(pose)
            elif not self._has_warned:
                self._has_warned = True
                noun = getattr(self._detector, "noun", "head")
                warn(Finding("lost_head", LOST, noun=noun), stacklevel=3)
            poses.append(self._placed)
        joined: Landmarks = crops.concatenate(poses)
        return joined

    def _find(self, frames: Tensor) -> list[Landmarks | None]:
        boxes = [self._follow(heads) for heads in crops.find_heads(self._detector, frames)]
        seen = [(frame, box) for frame, box in zip(frames, boxes) if box]
        poses = iter(self._look(*zip(*seen)) if seen else ())
        return [next(poses) if box else None for box in boxes]

    def _follow(self, heads: Tensor) -> crops.Box | None:
        """Return the crop of the next frame, which has these heads (N, 3); None if ours is gone."""
        self._has_others |= len(heads) > 1
        if self._head is None:
            heads = crops.select_within(heads, self._box)
        else:
            distances, order = (heads - self._head).norm(dim=1).sort()
            # Alone in the clip, the head may reappear anywhere, as it does after a cut.
            heads = heads[order[distances < (self._head[2] if self._has_others else torch.inf)]]
        if not len(heads):
            return None
        last = heads[0] if self._head is None else self._head
        self._head = last + F.softshrink(heads[0] - last, SLACK * float(heads[0, 2]))
        return crops.to_box(self._head)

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
