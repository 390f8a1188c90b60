"""Moving between the size of a picture and the size at which networks work."""

from collections.abc import Sequence

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import at_least_float32, axis


def shrink(image: Tensor, side: int | Sequence[int]) -> Tensor:
    """Return an image at a side or a (height, width), each pixel the mean of those that it covers.

    Shapes:
        (B, C, H, W) -> (B, C, side, side)

    Example:
        >>> shrink(torch.tensor([[[[0.0, 1.0, 2.0], [3.0, 4.0, 5.0]]]]), 1)
        tensor([[[[2.5000]]]])
    """
    height, width = image.shape[-2:]
    new_height, new_width = side if isinstance(side, Sequence) else (side, side)
    if (height, width) == (new_height, new_width):
        return image
    if height % new_height == 0 and width % new_width == 0:
        return F.avg_pool2d(image, (height // new_height, width // new_width))
    rows = _coverage(height, new_height, image)
    columns = _coverage(width, new_width, image)
    with torch.autocast(image.device.type, enabled=False):
        return (rows @ at_least_float32(image) @ columns.T).to(image.dtype)


def enlarge(maps: Tensor, size: Sequence[int]) -> Tensor:
    """Return maps interpolated bilinearly to ``size`` (height, width), in at least float32.

    It equals ``F.interpolate``, whose gradient takes several times as long on a CPU.

    Shapes:
        (..., h, w) -> (..., height, width)

    Example:
        >>> enlarge(torch.tensor([[0.0, 4.0]]), (1, 4))
        tensor([[0., 1., 3., 4.]])
    """
    maps = at_least_float32(maps)
    rows, columns = (_interpolation(a, b, maps) for a, b in zip(maps.shape[-2:], size))
    with torch.autocast(maps.device.type, enabled=False):
        return rows.T @ (maps @ columns)


def interpolate(maps: Tensor, size: Sequence[int]) -> Tensor:
    """Return maps (B, C, h, w) at a size (height, width), bilinearly; themselves if they fit."""
    return maps if maps.shape[-2:] == tuple(size) else F.interpolate(maps, size, mode="bilinear")


def resize(maps: Tensor, size: Sequence[int]) -> Tensor:
    """Return maps at a size (height, width): averaged if it is smaller, otherwise interpolated.

    Shapes:
        (B, C, h, w) -> (B, C, height, width)
    """
    height, width = size
    if maps.shape[-2:] == (height, width):
        return maps
    if maps.shape[-2] >= height and maps.shape[-1] >= width:
        return shrink(maps, (height, width))
    return F.interpolate(maps, (height, width), mode="bilinear")


def _interpolation(length: int, new_length: int, like: Tensor) -> Tensor:
    """Return the matrix (length, new_length) that interpolates linearly."""
    eye = torch.eye(length, dtype=like.dtype, device=like.device)
    return F.interpolate(eye[None], new_length, mode="linear")[0]


def _coverage(length: int, new_length: int, like: Tensor) -> Tensor:
    """Return which share of each new pixel each old one covers, (new_length, length)."""
    dtype = at_least_float32(like[..., :0]).dtype
    old = torch.arange(length + 1, dtype=dtype, device=like.device) * (new_length / length)
    new = torch.arange(new_length, dtype=dtype, device=like.device)[:, None]
    return (old - new).clamp(0, 1).diff(dim=1)


def antialias_downsample(image: Tensor, factor: int) -> Tensor:
    """Blur with a Gaussian (zero padding) and keep every ``factor``-th pixel from the first on.

    The Gaussian's sigma is (factor - 1) / 2; factor 1 returns the image itself.

    Shapes:
        (B, C, H, W) -> (B, C, ceil(H / factor), ceil(W / factor))
    Source: fomm sec B
    """
    if factor == 1:
        return image
    sigma = (factor - 1) / 2
    radius = round(4 * sigma)
    image = at_least_float32(image)
    offsets = radius * axis(2 * radius + 1, "corners", image)
    kernel = torch.exp(-offsets.square() / (2 * sigma**2))
    kernel = kernel / kernel.sum()
    # one axis after the other, only at kept pixels; not in bfloat16, whose eight bits are too few
    # for a target
    with torch.autocast(image.device.type, enabled=False):
        channels = image.flatten(0, 1)[:, None]
        rows = F.conv2d(
            channels, kernel[None, None, :, None], stride=(factor, 1), padding=(radius, 0)
        )
        blurred = F.conv2d(rows, kernel[None, None, None], stride=(1, factor), padding=(0, radius))
    return blurred[:, 0].unflatten(0, image.shape[:2])
