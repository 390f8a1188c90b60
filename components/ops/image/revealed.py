"""The background behind a subject, as far as earlier frames of a still camera have shown it."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.image.foreground_mask import dilate

MARGIN = 2  # pixels of the masks, for blur and shadow
OLDEST = 0.01  # weight of the first frame, where the last has 1: the camera may drift
FALLBACK = 1e-3  # weight of the inpainted background


def reveal_background(frames: Tensor, masks: Tensor, inpainted: Tensor) -> Tensor:
    """Replace the subject of the last frame by what the latest frames show in its place.

    Args:
        frames: (B, T, 3, H, W).
        masks: (B, T, 1, h, w) of the subject in each frame, in [0, 1].
        inpainted: (B, 3, H, W), the last frame without its subject, for what no frame shows.

    Shapes:
        -> (B, 3, H, W)
    """
    holes, size = dilate((4 * masks - 0.3).clamp(0, 1), MARGIN), frames.shape[-2:]
    # a hand that enters alone may be missed, but then the next frame has its arm there
    holes = torch.maximum(holes, torch.cat((holes[:, 1:], holes[:, -1:]), dim=1))
    sums, weights = FALLBACK * inpainted, torch.full_like(inpainted[:, :1], FALLBACK)
    for age in range(frames.shape[1]):  # one at a time, since they may be large
        weight = 1 - F.interpolate(holes[:, -1 - age], size, mode="bilinear")
        weight = weight * OLDEST ** (age / max(frames.shape[1] - 1, 1))
        sums, weights = sums + weight * frames[:, -1 - age], weights + weight
    hole = F.interpolate(holes[:, -1], size, mode="bilinear")
    return torch.lerp(inpainted, (sums / weights).to(inpainted), hole.to(inpainted))
