"""Background subtraction: the pixels that differ from the background of their clip."""

import torch
from torch import Tensor
from torch.nn import functional as F


def foreground_mask(
    image: Tensor, background: Tensor, low: float = 0.05, high: float = 0.11
) -> Tensor:
    """Return where an image differs from its background.

    Colours within the range of a pixel's 3 x 3 neighbourhood in the background count as background,
    which tolerates blurred edges and shifts of one pixel.

    Args:
        image, background: colours in [0, 1].
        low, high: thresholds on the largest channel difference, between which the mask rises from 0
            to 1; ``low`` rejects noise and compression artefacts.

    Shapes:
        (B, 3, H, W), (B, 3, H, W) -> (B, 1, H, W)
    Range:
        [0, 1]
    """
    highest, lowest = dilate(background, 1), -dilate(-background, 1)
    difference = torch.maximum(image - highest, lowest - image).amax(dim=1, keepdim=True)
    return ((difference - low) / (high - low)).clamp(0, 1)


def dilate(maps: Tensor, radius: int) -> Tensor:
    """Return the largest value within ``radius`` pixels, (B, C, H, W) -> (B, C, H, W).

    Rows, then columns: equal to ``max_pool2d`` and, without gradients, 20 times as fast on a CPU.
    """
    for _ in range(2):
        rows = F.max_pool1d(maps.flatten(0, -2), 2 * radius + 1, stride=1, padding=radius)
        maps = rows.view(maps.shape).transpose(-1, -2)
    return maps


def subject_mask(image: Tensor, background: Tensor) -> Tensor:
    """Return :func:`foreground_mask` without specks and gaps, allowing for a change of exposure.

    Shapes:
        (B, 3, H, W), (B, 3, H, W) -> (B, 1, H, W)
    """
    differences = (image - background)[..., ::8, ::8].flatten(2).sort().values
    exposure = differences[..., differences.shape[-1] // 2, None, None]
    mask = foreground_mask(image, background + exposure, low=0.04, high=0.1)
    density = F.avg_pool2d(F.avg_pool2d(mask, (1, 7), 1, (0, 3)), (7, 1), 1, (3, 0))
    mask = mask * dilate((density > 0.45).to(mask), 4)
    return -dilate(-dilate(mask, 1), 1)
