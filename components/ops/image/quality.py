"""Image quality measures (PSNR, SSIM) for images in [0, 1]."""

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.backend.transfer import to_float64


def psnr(image: Tensor, target: Tensor) -> Tensor:
    """Return the peak signal-to-noise ratio of each image in dB, for a peak of 1.

    Shapes:
        (B, 3, H, W), (B, 3, H, W) -> (B,)
    Range:
        infinite for equal images
    """
    return -10 * (to_float64(image) - to_float64(target)).square().mean(dim=(1, 2, 3)).log10()


def ssim(image: Tensor, target: Tensor) -> Tensor:
    """Return the structural similarity of each image, with the settings of Wang et al. 2004.

    A Gaussian window of 11 x 11 and sigma 1.5 that stays inside the image, K1 = 0.01, K2 = 0.03,
    a range of 1, and the mean over positions and channels.

    Shapes:
        (B, 3, H, W), (B, 3, H, W), sides of at least 11 -> (B,)
    Range:
        [-1, 1], 1 for equal images
    """
    # a variance is a small difference of large numbers
    x, y = to_float64(image), to_float64(target)
    luminance, structure = ssim_terms(x, y)
    return (luminance * structure).mean(dim=(1, 2, 3))


def ssim_terms(x: Tensor, y: Tensor) -> tuple[Tensor, Tensor]:
    """Return the factors of :func:`ssim` where its window stays inside: luminance and structure.

    The second one, of contrast and structure, does not change with the brightness of an image.

    Shapes:
        (B, C, H, W), (B, C, H, W) -> (B, C, H - 10, W - 10), (B, C, H - 10, W - 10)
    Range:
        (0, 1], [-1, 1]
    """
    local_moments = gaussian_blur(torch.cat((x, y, x * x, y * y, x * y), dim=1), 1.5)
    mean_x, mean_y, xx, yy, xy = local_moments.chunk(5, dim=1)
    c1, c2 = 0.01**2, 0.03**2
    luminance = (2 * mean_x * mean_y + c1) / (mean_x * mean_x + mean_y * mean_y + c1)
    variances = xx - mean_x * mean_x + yy - mean_y * mean_y
    structure = (2 * (xy - mean_x * mean_y) + c2) / (variances + c2)
    return luminance, structure


def gaussian_blur(image: Tensor, sigma: float) -> Tensor:
    """Average in a Gaussian window of 11 x 11 that stays inside the image.

    Shapes:
        (B, C, H, W) -> (B, C, H - 10, W - 10)
    """
    offset = torch.arange(-5, 6, dtype=image.dtype, device=image.device)
    window = (-offset.square() / (2 * sigma**2)).softmax(dim=0)
    channels = image.shape[1]
    for shape in ((1, 1, 11, 1), (1, 1, 1, 11)):
        image = F.conv2d(image, window.view(shape).expand(channels, *shape[1:]), groups=channels)
    return image
