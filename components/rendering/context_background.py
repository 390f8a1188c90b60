"""The background of a forecast, from the frames that precede it."""

import math
from itertools import pairwise

import torch
from torch import Tensor
from torch.nn import functional as F

from components.data.motion.camera import (
    MAX_STATIC_STEP,
    background_shift,
    estimate_alignment,
    typical_shift,
)
from components.data.motion.foreground import downscale
from components.data.motion.moving_background import MovingBackground, View, widen_mask
from components.ops.backend.tracing import is_traced
from components.ops.image.foreground_mask import dilate
from components.ops.image.rescale import resize
from registry.type_aliases import Array

MIN_SUBJECT = 0.1  # of a mask; what is fainter is background
MARGIN = 2  # pixels of the masks, for blur and shadow
OLDEST = 0.01  # weight of the first frame, where the last has 1: the camera may drift
FALLBACK = 1e-3  # weight of the inpainted background


def context_background(frames: Tensor, masks: Tensor, inpainted: Tensor) -> Tensor:
    """Return the last frame without its subject; the others are aligned if the camera moves.

    Shapes:
        frames (B, T, 3, i, j), masks (B, T, 1, h, w), inpainted (B, 3, H, W) -> (B, 3, H, W)
    """
    if (size := inpainted.shape[-2:]) != frames.shape[-2:]:  # only the hole is less sharp
        revealed = context_background(frames, masks, resize(inpainted, frames.shape[-2:]))
        hole = resize(_widen(masks[:, -1]), size).to(inpainted)
        return torch.lerp(inpainted, resize(revealed, size), hole)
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


def _widen(masks: Tensor) -> Tensor:
    return dilate((4 * masks - 0.3).clamp(0, 1), MARGIN)


def _to_images(clip: Tensor) -> Array:
    frames = [(255 * frame).round().clamp(0, 255).byte() for frame in clip]  # they may be large
    return torch.stack(frames).movedim(1, -1).contiguous().cpu().numpy()


def _camera_moves(images: Array) -> bool:
    """Return whether it moves from frame to frame; `reveal_background` allows for a slow drift."""
    return typical_shift(pairwise(map(downscale, images)), percentile=50) > MAX_STATIC_STEP


def reveal_background(frames: Tensor, masks: Tensor, inpainted: Tensor) -> Tensor:
    """Replace the subject of the last frame by what the latest frames show in its place.

    Args:
        frames: (B, T, 3, H, W).
        masks: (B, T, 1, h, w) of the subject in each frame, in [0, 1].
        inpainted: (B, 3, H, W), the last frame without its subject, for what no frame shows.

    Shapes:
        -> (B, 3, H, W)
    """
    holes, size = _widen(masks), frames.shape[-2:]
    # a hand that enters alone may be missed, but then the next frame has its arm there
    holes = torch.maximum(holes, torch.cat((holes[:, 1:], holes[:, -1:]), dim=1))
    sums, weights = FALLBACK * inpainted, torch.full_like(inpainted[:, :1], FALLBACK)
    for age in range(frames.shape[1]):  # one at a time, since they may be large
        weight = 1 - F.interpolate(holes[:, -1 - age], size, mode="bilinear")
        weight = weight * OLDEST ** (age / max(frames.shape[1] - 1, 1))
        sums, weights = sums + weight * frames[:, -1 - age], weights + weight
    hole = F.interpolate(holes[:, -1], size, mode="bilinear")
    return torch.lerp(inpainted, (sums / weights).to(inpainted), hole.to(inpainted))
