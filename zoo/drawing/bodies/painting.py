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
from registry.contract import Landmarks, Layers, Outputs, need
from zoo.drawing.bodies.part_maps import Parts
from zoo.drawing.patterns import continue_pattern

MAX_HOLE_SIZE = 256  # pixels along the shorter side of the map of the hole in the background
HOLE_MARGIN = 2  # pixels of that map, for the halo that a camera's sharpening leaves
MIN_CHANGE, CHANGE_MARGIN = 0.02, 6  # of a colour, and the pixels of that map around it


class Painter:
    """Draws pictures (B, 3, H, W) in poses. Whatever does not move keeps its own pixels.

    Args:
        pipeline: has the ``motion``, the ``decoder`` and the ``compositor``.
        source, pose, parts: the pictures, and what was found in them.
        reveal: maps the guessed background to a better one.

    A fourth channel of the pictures is their opacity. The ``extra`` of the outputs then has the
    ``render_opacity`` and the ``background_opacity`` (B, 1, H, W).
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
        self._cutouts = self._decoder.encode(source, parts)
        source, self._opacity = source.tensor_split([3], dim=1)
        self._source, self._pose = source, pose
        hole = to_picture(parts.shown.detach().sum(dim=1, keepdim=True), parts.windows, source)
        self._size = hole.shape[-2:]
        self._background = _remove_person(pipeline.compositor, source, hole, not pipeline.training)
        self._behind: Tensor | None = None
        if self._opacity.numel():  # it is filled in as any colour is
            grey = self._opacity.expand_as(source)
            self._behind = _remove_person(pipeline.compositor, grey, hole, True)[:, :1]
        self._unmoved = self._shrink(self._compose(pose))
        if reveal is not None:
            self._background = reveal(self._background)

    def __call__(self, pose: Landmarks) -> Outputs:
        """Return the render, the layers and the motion of B poses, or of any number if B is 1."""
        outputs = self._compose(pose)
        changed = _find_changes(self._shrink(outputs), self._unmoved, self._source.shape[-2:])
        extra = dict(outputs.extra)
        if self._behind is not None:
            extra["render_opacity"] = torch.lerp(self._opacity, extra["render_opacity"], changed)
        render = need(outputs, "render")
        into = None if render.requires_grad else render  # a large picture has no room for a copy
        render = torch.lerp(self._source, render, changed, out=into)
        return replace(outputs, render=render, extra=extra)

    def _shrink(self, outputs: Outputs) -> Tensor:
        """Return a render with any opacity, at the size at which two are compared."""
        images = [need(outputs, "render")]
        images += [] if self._behind is None else [outputs.extra["render_opacity"]]
        return torch.cat([shrink(image.detach(), self._size) for image in images], dim=1)

    def _compose(self, pose: Landmarks) -> Outputs:
        with torch.autocast(self._source.device.type, enabled=False):
            motion = self._motion(self._source, pose, self._pose)
            colours, mask = self._decoder.decode(self._cutouts, motion).split((3, 1), dim=1)
        background = self._background.expand_as(colours)
        layers = Layers(foreground=colours, background=background, mask=mask)
        render = torch.lerp(background, colours, mask)
        extra = {}
        if self._behind is not None:
            behind = self._behind.expand_as(mask)
            extra = {"render_opacity": mask + (1 - mask) * behind, "background_opacity": behind}
        return Outputs(landmarks=pose, motion=motion, render=render, layers=layers, extra=extra)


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
    """Return a mask (B, 1, H, W) of a size, around all that differs between two small renders."""
    differences = (images - unmoved).abs().amax(dim=1, keepdim=True)
    changed = dilate((differences / MIN_CHANGE - 1).clamp(0, 1), CHANGE_MARGIN)
    changed = F.avg_pool2d(changed, 5, stride=1, padding=2, count_include_pad=False)
    return F.interpolate(changed, size, mode="bilinear")
