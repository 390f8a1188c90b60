"""Square windows of an image, each an affine map (2, 3) from its coordinates to the image's."""

from collections.abc import Sequence

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.affine import inverse
from components.ops.grid import plane, to_pixels
from components.ops.warp import warp


def square(x: float, y: float, half_side: float, like: Tensor) -> Tensor:
    """Return the upright window around a point, on the device of ``like``."""
    return like.new_tensor([[half_side, 0, x], [0, half_side, y]])


def whole(image: Tensor) -> Tensor:
    """Return the smallest window that holds an image (..., H, W), and is square in pixels."""
    height, width = image.shape[-2:]
    side = max(height, width)
    return image.new_tensor([[side / width, 0, 0], [0, side / height, 0]])


def of_box(box: Sequence[int], image: Tensor) -> Tensor:
    """Return the map from a box (left, top, width, height) in pixels to its image (..., H, W)."""
    corner, sides = image.new_tensor(box).view(2, 2) / image.new_tensor(image.shape[:-3:-1])
    return torch.cat((sides.diag(), (2 * corner + sides - 1)[:, None]), dim=1)


def apply(window: Tensor, xy: Tensor) -> Tensor:
    """Return the image's coordinates of points (..., 2) of a window."""
    # In planes of x and y: products over a last dimension of two take several times as long.
    across, down, shift = window.T.reshape(3, 2, *[1] * (xy.ndim - 1))
    return torch.addcmul(shift, across, xy[..., 0]).addcmul_(down, xy[..., 1]).movedim(0, -1)


def compose(outer: Tensor, inner: Tensor) -> Tensor:
    """Return, as a window of the image, the window ``inner`` of the window ``outer``."""
    return torch.cat((outer[:, :2] @ inner[:, :2], apply(outer, inner[:, 2])[:, None]), dim=1)


def invert(window: Tensor) -> Tensor:
    """Return the map from the image's coordinates to a window's."""
    linear = inverse(window[:, :2])
    return torch.cat((linear, -linear @ window[:, 2:]), dim=1)


def cut(image: Tensor, window: Tensor, size: int) -> Tensor:
    """Return a window's pixels, without aliasing; beyond the image, its border is repeated.

    Shapes:
        (1, C, H, W), (2, 3) -> (1, C, size, size)
    """
    side = float((window[:, 0] * window.new_tensor(image.shape[:1:-1])).norm())
    factor = min(round(side / size), *image.shape[-2:])
    if factor > 1:
        rows, columns = bounding_box(window, image, margin=2 * factor)
        lengths = [(each.stop - each.start) // factor * factor for each in (columns, rows)]
        half = window.new_tensor(lengths) / window.new_tensor(image.shape[:1:-1])
        corner = 2 * window.new_tensor(
            (columns.start / image.shape[-1], rows.start / image.shape[-2])
        )
        if min(lengths):
            part = torch.cat((half.diag(), (corner - 1 + half)[:, None]), dim=1)
            image = F.avg_pool2d(image[..., rows, columns], factor)
            window = compose(invert(part), window)
    return warp(image, apply(window, plane(size, size, like=window))[None], padding="border")


def bounding_box(window: Tensor, image: Tensor, margin: int = 1) -> tuple[slice, slice]:
    """Return the rows and columns of an image (..., H, W) within ``margin`` pixels of a window."""
    corners = apply(window, plane(2, 2, "corners", window)).flatten(0, 1)
    lows, highs = to_pixels(corners, *image.shape[-2:]).aminmax(dim=0)
    columns, rows = (
        slice(
            min(max(int(low) - margin, 0), length - 1), min(max(int(high) + margin + 1, 1), length)
        )
        for low, high, length in zip(lows, highs, image.shape[:-3:-1])
    )
    return rows, columns


def fit_similarity(xy: Tensor, other: Tensor, weights: Tensor) -> Tensor:
    """Return the rotation, scale and shift that take points nearest to others, by least squares.

    Shapes:
        (N, 2), (N, 2), (N,) -> (2, 3)
    """
    weights = weights / weights.sum()
    mean, other_mean = weights @ xy, weights @ other
    a, b = xy - mean, other - other_mean
    products = (a * weights[:, None]).T @ b / (weights @ a.square()).sum()
    cos, sin = products[0, 0] + products[1, 1], products[0, 1] - products[1, 0]
    linear = torch.stack((cos, -sin, sin, cos)).view(2, 2)
    return torch.cat((linear, (other_mean - linear @ mean)[:, None]), dim=1)


def ellipse(
    xy: Tensor, centre: Tensor | tuple[float, float], a: float, b: float, soft: float
) -> Tensor:
    """Return 1 for points (..., 2) inside an ellipse with the half axes a and b, and 0 far outside.

    The value falls smoothly, and is 0 where the ellipse is ``1 + soft`` times as large.
    """
    offsets = (xy - torch.as_tensor(centre).to(xy)) / xy.new_tensor((a, b))
    return smoothstep((1 + soft - offsets.norm(dim=-1)) / soft)


def smoothstep(x: Tensor) -> Tensor:
    """Return 0 below 0 and 1 above 1, with a smooth rise between."""
    x = x.clamp(0, 1)
    return x * x * (3 - 2 * x)
