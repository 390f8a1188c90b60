"""The background of a forecast, from the frames that precede it."""

from __future__ import annotations

import math
from itertools import pairwise

import torch
from torch import Tensor

from components.data.motion.camera import (
    MAX_STATIC_STEP,
    background_shift,
    estimate_alignment,
    typical_shift,
)
from components.data.motion.foreground import downscale
from components.data.motion.moving_background import MovingBackground, View, widen_mask
from components.ops.backend.tracing import is_traced
from components.ops.image.rescale import resize
from components.ops.image.revealed import reveal_background
from registry.type_aliases import Array

MIN_SUBJECT = 0.1  # of a mask; what is fainter is background


def context_background(frames: Tensor, masks: Tensor, inpainted: Tensor) -> Tensor:
    """Return the last frame without its subject; the others are aligned if the camera moves.

    Shapes:
        frames (B, T, 3, H, W), masks (B, T, 1, h, w), inpainted (B, 3, H, W) -> (B, 3, H, W)
    """
    backgrounds = reveal_background(frames, masks, inpainted)
    if is_traced():
        return backgrounds
    for row, (clip, clip_masks) in enumerate(zip(frames, masks)):
        images = _to_images(clip)
        if _camera_moves(images):
            subjects = (resize(clip_masks, clip.shape[-2:])[:, 0] > MIN_SUBJECT).cpu().numpy()
            views = [View(image, widen_mask(mask)) for image, mask in zip(images, subjects)]
            filled = MovingBackground(views.__getitem__, len(views)).fill(len(views) - 1)
            backgrounds[row] = torch.from_numpy(filled).movedim(-1, 0).to(backgrounds) / 255
    return backgrounds


def measure_zoom(frames: Tensor) -> float:
    """Return the logarithm of how much the background grows in each of the frames (T, 3, H, W)."""
    first, last = (downscale(_to_images(frame[None])[0]) for frame in (frames[0], frames[-1]))
    transform = estimate_alignment(first, last) if background_shift(first, last) else None
    if transform is None:
        return 0.0
    return math.log(math.hypot(*transform[0, :2])) / (len(frames) - 1)


def _to_images(clip: Tensor) -> Array:
    frames = [(255 * frame).round().clamp(0, 255).byte() for frame in clip]  # they may be large
    return torch.stack(frames).movedim(1, -1).contiguous().cpu().numpy()


def _camera_moves(images: Array) -> bool:
    """Return whether it moves from frame to frame; `reveal_background` allows for a slow drift."""
    return typical_shift(pairwise(map(downscale, images)), percentile=50) > MAX_STATIC_STEP
