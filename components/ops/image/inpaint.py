"""Fill the unknown parts of an image from the known ones."""

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.image.rescale import shrink

GRAIN_SIZE = 16  # grain is what an image of this side does not show
MAX_GRAIN = 0.06  # stronger detail is an object, which must not appear twice
GRAIN_SHIFTS = (0.15, -0.15, 0.3, -0.3, 0.45, -0.45)  # of the width, in the order of preference


def push_pull(image: Tensor, known: Tensor) -> Tensor:
    """Return an image whose holes continue the colours around them, smoothly.

    It averages the known pixels over ever larger squares (Gortler et al., 1996). An image without
    any known pixel becomes black.

    Shapes:
        (B, C, H, W), (B, 1, H, W) from 0 in a hole to 1 -> (B, C, H, W)

    Example:
        >>> push_pull(torch.tensor([[[[0.5, 9.0, 9.0]]]]), torch.tensor([[[[1.0, 0.0, 0.0]]]]))
        tensor([[[[0.5000, 0.5000, 0.5000]]]])
    """
    if max(image.shape[-2:]) == 1:
        return image * (known > 0)
    sums, share = (F.avg_pool2d(each, 2, ceil_mode=True) for each in (image * known, known))
    coarse = push_pull(sums / share.clamp_min(1e-6), (2 * share).clamp_max(1))
    return torch.lerp(F.interpolate(coarse, image.shape[-2:], mode="bilinear"), image, known)


def borrow_grain(image: Tensor, known: Tensor) -> Tensor:
    """Return, for each pixel, the faint detail of a known pixel to its left or right.

    Added to a smooth fill, it hides the hole in grass or sand, and continues horizontal edges.

    Shapes:
        (B, C, H, W), (B, 1, h, w) from 0 in a hole to 1 -> (B, C, H, W), around 0
    """
    smooth = push_pull(shrink(image, GRAIN_SIZE), shrink(known, GRAIN_SIZE) ** 4)
    smooth, known = (F.interpolate(x, image.shape[-2:], mode="bilinear") for x in (smooth, known))
    detail = (image - smooth).clamp(-MAX_GRAIN, MAX_GRAIN)
    grain, missing = torch.zeros_like(image), torch.ones_like(known)
    for share in GRAIN_SHIFTS:
        shift = round(share * image.shape[-1])
        weight = missing * F.pad(known, (shift, -shift))
        grain, missing = grain + weight * F.pad(detail, (shift, -shift)), missing - weight
    return grain
