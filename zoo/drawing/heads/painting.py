"""Draw a head in other poses, and put it back into its picture without a seam."""

from collections.abc import Callable
from dataclasses import replace

import torch
from torch import Tensor

from components.data.media.resize import overlap_slices
from components.ops.grid import at_least_float32, plane
from components.ops.image.rescale import resize
from components.ops.image.windows import apply, fit_similarity, smoothstep
from components.ops.warp import warp_at_own_size
from components.rendering.relative_motion import expand_batch
from registry.contract import Landmarks, Layers, Outputs, need
from registry.protocols import MotionNetwork, Renders
from zoo.drawing.heads import crops

REACH = 1.75  # side of the square whose pixels follow the landmarks, in sides of the crop
GAP_COLOUR = (0.3, 0.11, 0.12)  # inside a mouth, as shares of the brightness of the crop
RIM, MOTION_RIM, OVAL_RIM = 0.1, 0.25, 0.4  # over which things fade, in a crop that is 2 wide
MAX_TILT = 0.25  # radians by which a warp turns a head against its neck
MAX_CHANGE = 0.17  # of a head's shape, as the mean shift of its points in units of their spread


def limit_change(xy: Tensor, own: Tensor) -> Tensor:
    """Return points (K, 2), brought so near to a head's own that a warp does not deform it badly.

    A warp cannot show the side of a head that is turned away.
    """
    centre, spread = (each[0] for each in crops.measure(own[None]))
    upright = apply(fit := fit_similarity(xy, own, torch.ones_like(xy[:, 0])), xy)
    share = (MAX_CHANGE * spread / (upright - own).norm(dim=1).mean()).clamp(max=1)
    tilt = torch.atan2(fit[0, 1], fit[0, 0]).clamp(-MAX_TILT, MAX_TILT)
    turn = torch.stack((tilt.cos(), tilt.sin(), -tilt.sin(), tilt.cos())).view(2, 2)
    return centre + (torch.lerp(own, upright, share) - centre) @ turn


def make_warper(
    motion: MotionNetwork, picture: Tensor, pose: Landmarks
) -> Callable[[Landmarks], Outputs]:
    """Return a function that moves the pixels of a picture (1, 3, H, W) from its pose to others."""
    head = crops.to_head(pose.extra["window"][0], picture.shape[:-3:-1])
    box = crops.to_box(head, REACH)
    region, window = crops.cut(picture, box), crops.to_window(box, picture)
    brightness = crops.cut(picture, crops.to_box(head)).mean()
    colour = brightness * region.new_tensor(GAP_COLOUR)[:, None, None]

    def draw(poses: Landmarks) -> Outputs:
        regions, own = expand_batch((region, crops.to_crop(pose, window)), len(poses.xy))
        moved = motion(regions, crops.to_crop(poses, window), own)
        render = warp_at_own_size(regions, moved.grid, "bicubic")
        if moved.visibility is not None:
            render = colour + (render - colour) * resize(moved.visibility, box[2:])
        return Outputs(render=_paste(picture, render, box))

    return draw


class Crop:
    """The crop of a head, which a pipeline draws anew.

    Args:
        pipeline: draws crops. With a ``working_size``, it moves their own pixels, at any size.
        picture: (1, 3, H, W).
        box: of the crop.
        size: side of the crops that the pipeline has learned from.

    Attributes:
        image: (1, 3, S, S), what the pipeline draws from.
    """

    def __init__(self, pipeline: Renders, picture: Tensor, box: crops.Box, size: int) -> None:
        self._picture, self._box, self._own = picture, box, crops.cut(picture, box)
        self._warps = pipeline.working_size is not None
        self.image = resize(self._own, (max(size, box[2]) if self._warps else size,) * 2)
        self._cells = plane(box[3], box[2], like=self._own)

    def paste(self, outputs: Outputs) -> Outputs:
        """Return the pipeline's outputs, with the render and the layers as whole pictures."""
        render, layers = at_least_float32(need(outputs, "render")), outputs.layers
        mask = None if layers is None or layers.mask is None else self._fit(layers.mask)
        opacity = rim = _fade(self._cells, RIM)
        if self._warps:
            render = self._own + self._fit(self._still_rim(render, outputs) - self.image)
        else:  # A decoded crop is softer than the picture, and would stand out as a square.
            oval = smoothstep((1.05 - self._cells.norm(dim=-1)) / OVAL_RIM)
            opacity = rim * (oval if mask is None else torch.maximum(oval, mask))

        def blend(image: Tensor) -> Tensor:
            blended = self._own + opacity * (self._fit(image) - self._own)
            return _paste(self._picture, blended, self._box)

        if layers is not None:
            black = torch.zeros_like(self._picture)
            layers = Layers(
                foreground=_paste(black, self._fit(layers.foreground), self._box),
                background=blend(layers.background),
                mask=None if mask is None else _paste(black[:, :1], opacity * mask, self._box),
            )
        return replace(outputs, render=blend(render), layers=layers)

    def _fit(self, image: Tensor) -> Tensor:
        return resize(at_least_float32(image), self._box[2:])

    def _still_rim(self, render: Tensor, outputs: Outputs) -> Tensor:
        """Let the motion die away at the rim, where fading the colours would double a collar."""
        if outputs.motion is None:
            return render
        grid = at_least_float32(outputs.motion.grid)
        cells = plane(grid.shape[1], grid.shape[2], like=grid)
        calm = torch.lerp(cells, grid, _fade(cells, MOTION_RIM)[..., None])
        images = self.image.expand_as(render)
        return render + warp_at_own_size(images, calm) - warp_at_own_size(images, grid)


def _fade(cells: Tensor, rim: float) -> Tensor:
    """Return 1 for the inner cells (h, w, 2) of a square, falling to 0 at its edges."""
    return smoothstep((1 - cells.abs()) / rim).prod(dim=-1)


def _paste(picture: Tensor, images: Tensor, box: crops.Box) -> Tensor:
    """Return copies of a picture (1, C, H, W), with each of the images (B, C, h, w) in a box."""
    outer, inner = overlap_slices(box, picture[0, 0])  # type: ignore[arg-type]
    pictures = picture.repeat(len(images), 1, 1, 1)
    pictures[..., *outer] = images[..., *inner].clamp(0, 1)
    return pictures
