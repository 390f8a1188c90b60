"""What a model draws on: a picture at its own size, or the square of the model's size."""

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Any

import cv2
import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor
from torch.nn.functional import interpolate

from components.data.media.resize import Crop, overlap_slices
from components.data.media.transparency import take_off_white
from components.data.motion.windows import window_around
from components.visualization.images import BORDER_WIDTH, to_uint8
from registry.contract import Layers, Outputs, has_field, need
from zoo.catalog.abilities import advise_models
from zoo.drawing.display_aspect import Image, display_size

LAYERS = ("mask", "foreground", "background")
CUTOUT = "subject"  # the foreground with the mask as its transparency
FEATHER = 0.04  # of a window's side: over this distance a render fades into the picture around it
DISPLAY_SIZE = 256  # pixels; a model's smaller square is enlarged by a whole factor, up to this


def check_layer(layer: str, names: Sequence[str]) -> None:
    """Refuse a layer that is not among a model's ``layer_names``; every model has ``render``."""
    needed = {"render": (), CUTOUT: ("foreground", "mask")}.get(layer, (layer,))
    if not set(needed) <= set(names):
        if layer not in (*LAYERS, CUTOUT):
            raise ValueError(f"there is no layer '{layer}'. Give render, {', '.join(LAYERS)}.")
        raise ValueError(f"this model has no layer '{layer}'. {advise_models('layers')}")


def select_layer(outputs: Outputs, layer: str) -> Tensor:
    """Return the render or a layer, (B, C, H, W); the mask has 1 channel, and the subject 4."""
    if layer != CUTOUT:
        images: Tensor = need(outputs if layer == "render" else outputs.layers, layer)
        return images
    mask = need(outputs.layers, "mask")
    # the colours beside the subject are arbitrary, and some viewers would show them
    colours = need(outputs.layers, "foreground") * (mask > 0.5 / 255)
    return torch.cat((colours, mask), dim=1)


class Canvas:
    """A picture, and the window of it that a model sees.

    Args:
        picture: (H, W, 3) uint8 RGB.
        window: (left, top, width, height) in pixels; it may extend beyond the picture.
        border: OpenCV's mode for the pixels of the window that lie beyond the picture.

    Attributes:
        region: the pixels of the window, from which the model draws.
        size, region_size: (width, height) at which the picture and the region look undistorted.
        magnification: the whole factor by which a small picture is enlarged in a grid.
        find_backdrop: returns `backdrop`; it is called only if that is needed.
        opacity: (H, W) uint8, of a picture that is partly transparent and was put on white.
    """

    magnification = 1
    opacity: Image | None = None
    find_backdrop: Callable[[], Image | None] | None = None

    def __init__(self, picture: Image, window: Crop, border: int = cv2.BORDER_CONSTANT) -> None:
        self.picture, self.window = picture, window
        (rows, columns), (inner_rows, inner_columns) = overlap_slices(window, picture)
        above, before = inner_rows.start, inner_columns.start
        below, after = window[3] - inner_rows.stop, window[2] - inner_columns.stop
        self.region: Image = np.asarray(
            cv2.copyMakeBorder(picture[rows, columns], above, below, before, after, border)
        )
        self.size: tuple[int, int] = picture.shape[1], picture.shape[0]
        self.region_size = window[2:]

    @cached_property
    def backdrop(self) -> Image | None:
        """The picture without its subject, if that is known; it replaces a model's background."""
        return self.find_backdrop() if self.find_backdrop else None

    @property
    def source(self) -> Image:
        """The `region`, with its `opacity` as a fourth channel if there is one."""
        if self.opacity is None:
            return self.region
        return np.dstack((self.region, Canvas(self.opacity, self.window).region))

    def narrowed(self, box: Crop) -> Canvas:
        """Return the canvas of a box within the window, in pixels from the window's corner."""
        window = self.window[0] + box[0], self.window[1] + box[1], box[2], box[3]
        canvas = Canvas(self.picture, window, cv2.BORDER_REPLICATE)
        canvas.opacity = self.opacity
        return canvas

    def reduced(self, side: int) -> Canvas:
        """Return the window alone, with at most so many pixels along its longer side."""
        factor = min(side / max(self.window[2:]), 1)
        width, height = (max(round(factor * length), 1) for length in self.window[2:])

        def reduce(region: Image) -> Image:
            return np.asarray(cv2.resize(region, (width, height), interpolation=cv2.INTER_AREA))

        canvas = Canvas(reduce(self.region), (0, 0, width, height))
        if self.backdrop is not None:
            behind = Canvas(self.backdrop, self.window, cv2.BORDER_REPLICATE)
            canvas.backdrop = reduce(behind.region)
        return canvas

    def row_height(self, other: Canvas) -> int:
        """Return the height at which this picture and another are shown side by side."""
        return self.size[1]

    def present(self, frame: Image, colour: Sequence[int] | None) -> Image:
        """Return a frame of the picture's shape as a forecast shows it, in a border if coloured."""
        if colour is not None:  # inside it, so that the video has the size of the clip
            frame = frame.copy()
            frame[:BORDER_WIDTH] = frame[-BORDER_WIDTH:] = colour
            frame[:, :BORDER_WIDTH] = frame[:, -BORDER_WIDTH:] = colour
        return frame

    def paste(self, render: Tensor) -> Image:
        """Return the picture with a render (3, h, w) in place of the window."""
        if self.window == (0, 0, *self.picture.shape[1::-1]):
            return _to_frame(render)
        return _blend(self.picture, render, self.window)

    def compose(
        self,
        outputs: Outputs,
        row: int = 0,
        layer: str = "render",
        centre: Sequence[float] | None = None,
    ) -> Image:
        """Return one of a model's outputs as a whole picture.

        Args:
            outputs: with ``render``, and ``layers`` if the model has them.
            row: which of the batch.
            layer: ``render``, ``background``, or, on black, ``mask`` or ``foreground``. With
                ``subject``, it is RGBA, as are the render and the background of a transparent one.
            centre: (x, y) in pixels to which the window's foreground moves. Without layers there is
                nothing to put behind the subject, and it stays in its place.
        """
        if self.opacity is not None and (name := f"{layer}_opacity") in outputs.extra:
            alpha = self.opacity.copy()
            outer, inner = overlap_slices(self.window, alpha)
            alpha[outer] = _to_frame(outputs.extra[name][row])[inner]
            return take_off_white(self.paste(select_layer(outputs, layer)[row]), alpha)
        is_moved = centre is not None and outputs.layers is not None
        has_mask = has_field(outputs, "layers.mask")
        if layer == "render" and not (is_moved or (has_mask and self.backdrop is not None)):
            return self.paste(need(outputs, "render")[row])
        layers: Layers = need(outputs, "layers")
        if layer == "background":
            return self.paste(layers.background[row]) if self.backdrop is None else self.backdrop
        mask = need(layers, "mask")[row]
        window = self.window if centre is None else window_around(centre, self.window[2:])
        if layer == "render":
            background = self.compose(outputs, row, "background")
            return _blend(background, layers.foreground[row], window, mask)
        if layer == CUTOUT:
            cutout = np.zeros((*self.picture.shape[:2], 4), np.uint8)
            outer, inner = overlap_slices(window, cutout)
            cutout[outer] = _to_frame(select_layer(outputs, CUTOUT)[row])[inner]
            return cutout
        colours = layers.foreground[row] if layer == "foreground" else torch.ones_like(mask)
        return _blend(np.zeros_like(self.picture), colours.expand(3, -1, -1), window, mask)


class SquareCanvas(Canvas):
    """What a model without a ``working_size`` sees of a picture, as ``Preprocess.fitted`` gives."""

    def __init__(self, square: Image, affine: NDArray[Any]) -> None:
        height, width = square.shape[:2]
        super().__init__(square, (0, 0, width, height))
        self.size = self.region_size = display_size(affine, (height, width))
        self.magnification, self._affine = max(1, DISPLAY_SIZE // max(height, width)), affine

    def reduced(self, side: int) -> Canvas:
        """Return itself, since the model draws at no other size."""
        return self

    def row_height(self, other: Canvas) -> int:
        return max(self.size[1], other.size[1])

    def present(self, frame: Image, colour: Sequence[int] | None) -> Image:
        rows, columns = (self.magnification * side for side in frame.shape[:2])
        width, height = display_size(self._affine, (rows, columns))
        image = torch.from_numpy(frame).permute(2, 0, 1)[None] / 255
        frame = to_uint8(interpolate(image, (height, width), mode="nearest-exact")[0])
        margins = (0 if colour is None else BORDER_WIDTH,) * 2
        return super().present(np.pad(frame, (margins, margins, (0, 0))), colour)

    def compose(
        self,
        outputs: Outputs,
        row: int = 0,
        layer: str = "render",
        centre: Sequence[float] | None = None,
    ) -> Image:
        """Return a render, or a layer as the model has drawn it."""
        return to_uint8(select_layer(outputs, layer)[row])


def _to_frame(image: Tensor) -> Image:
    planes = [plane.float().mul(255).round_().clamp_(0, 255).byte().cpu() for plane in image]
    return np.asarray(cv2.merge([plane.numpy() for plane in planes]))


def _blend(picture: Image, image: Tensor, window: Crop, mask: Tensor | None = None) -> Image:
    """Return a copy of a picture with an image (3, h, w) over it, as far as a mask (1, h, w) says.

    The image fades out towards those edges of the window that lie inside the picture.
    """
    left, top, width, height = window
    alpha = np.outer(_fade(top, height, picture.shape[0]), _fade(left, width, picture.shape[1]))
    if mask is not None:
        alpha *= mask[0].float().cpu().numpy()
    outer, inner = overlap_slices(window, picture)
    alpha = np.ascontiguousarray(alpha[inner])
    result: Image = picture.copy()
    if alpha.size:
        result[outer] = cv2.blendLinear(_to_frame(image)[inner], picture[outer], alpha, 1 - alpha)
    return result


def _fade(start: int, length: int, limit: int) -> NDArray[np.float32]:
    """Return the opacity (length,) along one axis of a window, in a picture of ``limit`` pixels."""
    rise = np.minimum((np.arange(length, dtype=np.float32) + 0.5) / (FEATHER * length), 1)
    ones = np.ones(length, np.float32)
    return np.minimum(rise if start > 0 else ones, rise[::-1] if start + length < limit else ones)
