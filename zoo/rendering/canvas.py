"""Pictures at their own size: cut out what a model works on, and paste its renders back."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import cv2
import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from components.data.media.resize import Crop, check_crop, source_window
from registry.contract import Landmarks, Layers, Outputs, need
from registry.errors import ConfigError
from zoo.models.preprocess import Preprocess

Frame = NDArray[np.uint8]  # (H, W, 3) RGB

LAYERS = ("mask", "foreground", "background")
FEATHER = 0.04  # of a window's side: over this distance a render fades into the picture around it


def renders_any_size(model: Any) -> bool:
    """Return whether a model renders at the size of its source, instead of at its own."""
    return getattr(model, "working_size", None) is not None


def require_any_size(model: Any, ref: object, option: str) -> None:
    """Refuse an option that pastes into the picture, for a model that renders at its own size."""
    if not renders_any_size(model):
        raise ConfigError(
            f"{option} needs a model that renders at the picture's size, and {ref} does not. Leave "
            "it out, or train a config such as fomm_video_warp or factorized_video_warp."
        )


def check_layer(model: Any, layer: str) -> None:
    """Refuse a layer that the model does not have; every model has ``render``."""
    compositor = getattr(model, "compositor", None)
    if layer != "render" and (compositor is None or layer not in LAYERS):
        raise ValueError(
            f"this model has no layer '{layer}'. Those of factorized_video_warp have "
            f"{', '.join(LAYERS)}."
        )


def with_box(preprocess: Preprocess, box: Sequence[int] | None) -> Preprocess:
    """Return the preprocessing that cuts out ``box`` (left, top, width, height), if given."""
    if box is None:
        return preprocess
    if len(box) != 4 or min(box[2:]) < 1:
        raise ValueError(f"--box {tuple(box)} must be left, top, width and height, in pixels.")
    return replace(preprocess, crop=(box[0], box[1], box[2], box[3]))


class Canvas:
    """A picture, and the window of it that a model sees.

    Args:
        picture: (H, W, 3) uint8 RGB.
        window: (left, top, width, height) in pixels; it may extend beyond the picture.
        border: OpenCV's mode for the pixels of the window that lie beyond the picture.
    """

    def __init__(self, picture: Frame, window: Crop, border: int = cv2.BORDER_CONSTANT) -> None:
        self.picture, self.window = picture, window
        (rows, columns), (inner_rows, inner_columns) = _overlap(window, picture)
        above, before = inner_rows.start, inner_columns.start
        below, after = window[3] - inner_rows.stop, window[2] - inner_columns.stop
        self.region: Frame = np.asarray(
            cv2.copyMakeBorder(picture[rows, columns], above, below, before, after, border)
        )

    @classmethod
    def fitted(cls, picture: Frame, preprocess: Preprocess) -> Canvas:
        """Return the canvas whose window is what ``preprocess`` cuts out.

        Raises:
            ValueError: its crop goes beyond the picture.
        """
        size = picture.shape[1], picture.shape[0]
        check_crop(preprocess.crop, size, "--box, or the model's preprocess.crop")
        return cls(picture, source_window(size, preprocess.fit, preprocess.crop))

    def to_tensor(self, model: Any) -> Tensor:
        """Return the window (1, 3, h, w) in [0, 1], on the model's device and in its dtype."""
        parameter = next(model.parameters())
        image = torch.from_numpy(self.region).to(parameter.device).permute(2, 0, 1)[None]
        return image.contiguous().to(parameter.dtype) / 255

    def find_landmarks(self, model: Any) -> Landmarks:
        """Return the landmarks at which a model renders the window without moving anything."""
        # the pipeline's own method, since that of a loaded model would resize the window first
        landmarks: Landmarks = model.pipeline_class.predict(model, self.to_tensor(model)).landmarks
        return landmarks

    def paste(self, render: Tensor) -> Frame:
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
    ) -> Frame:
        """Return one of a model's outputs as a whole picture.

        Args:
            outputs: with ``render``, and ``layers`` if the model has them.
            row: which of the batch.
            layer: ``render``, ``background``, or, on black, ``mask`` or ``foreground``.
            centre: (x, y) in pixels to which the window's foreground moves. Without layers there is
                nothing to put behind the subject, and it stays in its place.
        """
        if layer == "render" and (centre is None or outputs.layers is None):
            return self.paste(need(outputs, "render")[row])
        layers: Layers = need(outputs, "layers")
        if layer == "background":
            return self.paste(layers.background[row])
        mask = need(layers, "mask")[row]
        window = self.window if centre is None else window_around(centre, self.window[2:])
        if layer == "render":
            return _blend(self.paste(layers.background[row]), layers.foreground[row], window, mask)
        colours = layers.foreground[row] if layer == "foreground" else torch.ones_like(mask)
        return _blend(np.zeros_like(self.picture), colours.expand(3, -1, -1), window, mask)


def window_around(centre: Sequence[float], size: Sequence[float]) -> Crop:
    """Return the window of whole pixels with this centre (x, y) and size (width, height)."""
    width, height = round(size[0]), round(size[1])
    return round(centre[0] - width / 2), round(centre[1] - height / 2), width, height


def _to_frame(image: Tensor) -> Frame:
    planes = image.float().mul(255).round_().clamp_(0, 255).byte().cpu().numpy()
    return np.asarray(cv2.merge(list(planes)))


def _overlap(window: Crop, picture: Frame) -> tuple[tuple[slice, slice], tuple[slice, slice]]:
    """Return rows and columns of what a window and a picture share, in the picture and in it."""
    left, top, width, height = window
    outer, inner = [], []
    for start, length, limit in ((top, height, picture.shape[0]), (left, width, picture.shape[1])):
        first = max(start, 0)
        last = max(min(start + length, limit), first)
        outer.append(slice(first, last))
        inner.append(slice(first - start, last - start))
    return (outer[0], outer[1]), (inner[0], inner[1])


def _blend(picture: Frame, image: Tensor, window: Crop, mask: Tensor | None = None) -> Frame:
    """Return a copy of a picture with an image (3, h, w) over it, as far as a mask (1, h, w) says.

    The image fades out towards those edges of the window that lie inside the picture.
    """
    left, top, width, height = window
    alpha = np.outer(_fade(top, height, picture.shape[0]), _fade(left, width, picture.shape[1]))
    if mask is not None:
        alpha *= mask[0].float().cpu().numpy()
    outer, inner = _overlap(window, picture)
    alpha = np.ascontiguousarray(alpha[inner])
    result: Frame = picture.copy()
    if alpha.size:
        result[outer] = cv2.blendLinear(_to_frame(image)[inner], picture[outer], alpha, 1 - alpha)
    return result


def _fade(start: int, length: int, limit: int) -> NDArray[np.float32]:
    """Return the opacity (length,) along one axis of a window, in a picture of ``limit`` pixels."""
    rise = np.minimum((np.arange(length, dtype=np.float32) + 0.5) / (FEATHER * length), 1)
    ones = np.ones(length, np.float32)
    fade: NDArray[np.float32] = np.minimum(
        rise if start > 0 else ones, rise[::-1] if start + length < limit else ones
    )
    return fade
