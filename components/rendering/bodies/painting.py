"""Draw a picture's person in new poses, before the background that they uncover."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import plane
from components.ops.image import windows
from components.ops.image.foreground_mask import dilate
from components.ops.image.rescale import shrink
from components.ops.warp import warp
from components.rendering.bodies.part_maps import Parts
from components.rendering.patterns import continue_pattern
from registry.contract import Landmarks, Layers, Outputs, need

MAX_HOLE_SIZE = 256  # pixels along the shorter side of the map of the hole in the background
HOLE_MARGIN = 2  # pixels of that map, for the halo that a camera's sharpening leaves
MIN_CHANGE, CHANGE_MARGIN = 0.02, 6  # of a colour, and the pixels of that map around it


class Painter:
    """Draws pictures (B, 3, H, W) in poses. Whatever does not move keeps its own pixels.

    Args:
        pipeline: has the ``motion``, the ``decoder`` and the ``compositor``.
        source, pose, parts: the pictures, and what was found in them.
        reveal: maps the guessed background to a better one.
    """

    def __init__(
        self,
        pipeline: Any,
        source: Tensor,
        pose: Landmarks,
        parts: Parts,
        reveal: Callable[[Tensor], Tensor] | None = None,
    ) -> None:
        self._motion, self._decoder = pipeline.motion, pipeline.decoder
        self._source, self._pose = source, pose
        hole = to_picture(parts.shown.detach().sum(dim=1, keepdim=True), parts.windows, source)
        self._size = hole.shape[-2:]
        self._background = _remove_person(pipeline.compositor, source, hole, not pipeline.training)
        self._cutouts = self._decoder.encode(source, parts)
        self._unmoved = need(self._compose(pose), "render").detach()
        if reveal is not None:
            self._background = reveal(self._background)

    def __call__(self, pose: Landmarks) -> Outputs:
        """Return the render, the layers and the motion of B poses, or of any number if B is 1."""
        outputs = self._compose(pose)
        image = need(outputs, "render")
        changed = _find_changes(image.detach(), self._unmoved, self._size)
        return replace(outputs, render=torch.lerp(self._source, image, changed))

    def _compose(self, pose: Landmarks) -> Outputs:
        with torch.autocast(self._source.device.type, enabled=False):
            motion = self._motion(self._source, pose, self._pose)
            colours, mask = self._decoder.decode(self._cutouts, motion).split((3, 1), dim=1)
        background = self._background.expand_as(colours)
        layers = Layers(foreground=colours, background=background, mask=mask)
        render = torch.lerp(background, colours, mask)
        return Outputs(landmarks=pose, motion=motion, render=render, layers=layers)


def to_picture(maps: Tensor, crops: Tensor, pictures: Tensor) -> Tensor:
    """Return maps (B, C, h, w) of crops (B, 2, 3) as those of their pictures, at a bounded size."""
    factor = min(MAX_HOLE_SIZE / min(pictures.shape[-2:]), 1)
    height, width = (max(round(factor * side), 1) for side in pictures.shape[-2:])
    cells = plane(height, width, like=maps)
    return warp(maps, torch.stack([windows.apply(windows.invert(crop), cells) for crop in crops]))


def _remove_person(compositor: Any, source: Tensor, hole: Tensor, has_pattern: bool) -> Tensor:
    """Return the background (B, 3, H, W): the compositor's small one, in the picture's pattern."""
    small = F.adaptive_avg_pool2d(source, (hole.shape[-2], hole.shape[-1]))
    nobody = small.new_zeros(len(small), 4, *small.shape[-2:])
    with torch.autocast(source.device.type, enabled=False):
        smooth = compositor(nobody, nobody[:, 3:], small, hole)[1].background
        hole = dilate((4 * hole - 0.3).clamp(0, 1), HOLE_MARGIN)
        if has_pattern:
            rows = zip(source.split(1), hole.split(1), smooth.split(1))
            return torch.cat([continue_pattern(*row) for row in rows])
        smooth, hole = (
            F.interpolate(x, source.shape[-2:], mode="bilinear") for x in (smooth, hole)
        )
        return torch.lerp(source, smooth, hole)


def _find_changes(images: Tensor, unmoved: Tensor, size: Sequence[int]) -> Tensor:
    """Return a mask (B, 1, H, W) around all that differs between two renders, found at a size."""
    differences = shrink((images - unmoved).abs_().amax(dim=1, keepdim=True), size)
    changed = dilate((differences / MIN_CHANGE - 1).clamp(0, 1), CHANGE_MARGIN)
    changed = F.avg_pool2d(changed, 5, stride=1, padding=2, count_include_pad=False)
    return F.interpolate(changed, images.shape[-2:], mode="bilinear")
