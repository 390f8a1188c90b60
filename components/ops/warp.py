"""Sampling images at coordinates; the only file that calls ``grid_sample``."""

from typing import Literal

from torch import Tensor
from torch.nn import functional as F

from components.ops.backend.memory_format import match_memory_format
from components.ops.grid import at_least_float32, plane
from components.ops.image.rescale import enlarge

HALF_FREEDOM = 0.05  # the largest displacement at which a network has half of its influence


def warp(
    image: Tensor,
    grid: Tensor,
    padding: Literal["zeros", "border", "reflection"] = "zeros",
    align_corners: bool = False,
    mode: Literal["bilinear", "bicubic"] = "bilinear",
) -> Tensor:
    """Sample ``image`` where ``grid`` points.

    Args:
        image: (B, C, H, W).
        grid: (B, h, w, 2), (x, y) in [-1, 1]: where each output pixel comes from.
        padding: how to fill positions outside the image.
        align_corners: False is the library's convention; True is for parity with code made before
            torch 1.3.
        mode: ``bicubic`` keeps an image sharp between its pixels, but may overshoot its range.

    Shapes:
        -> (B, C, h, w)
    """
    # in bfloat16 a grid has eight bits: steps of a whole pixel in an image of 256
    float_image = at_least_float32(image)
    warped = F.grid_sample(
        float_image,
        grid.to(float_image.dtype),
        mode=mode,
        padding_mode=padding,
        align_corners=align_corners,
    )
    warped = warped.to(image.dtype)
    # only feature maps, not RGB images, keep the memory format
    return match_memory_format(warped, image) if image.shape[1] > 3 else warped


def warp_at_own_size(
    image: Tensor, grid: Tensor, mode: Literal["bilinear", "bicubic"] = "bilinear"
) -> Tensor:
    """Warp an image by a grid of any size, repeating its border.

    Shapes:
        (B, C, H, W), (B, h, w, 2) -> (B, C, H, W) in at least float32
    """
    (height, width), (rows, columns) = image.shape[2:], grid.shape[1:3]
    if (rows, columns) == (height, width):
        return warp(at_least_float32(image), grid, "border", mode=mode)
    # enlarge displacements: absolute coordinates would be clamped at the border
    shifts = enlarge((grid - plane(rows, columns, like=grid)).movedim(-1, 1), (height, width))
    coords = plane(height, width, like=shifts).movedim(-1, 0).contiguous()
    return warp(at_least_float32(image), (shifts + coords).movedim(1, -1), "border", mode=mode)


def freedom(displacements: Tensor) -> Tensor:
    """Return a weight for a network's deviation from plain warping: 0 without motion, up to 1.

    A picture in its own pose then stays as it is, even if it is unlike the training images.

    Shapes:
        (B, ...) -> (B, 1, 1, 1), without gradient
    """
    largest = at_least_float32(displacements).detach().abs().flatten(1).amax(dim=1)
    return (largest / (largest + HALF_FREEDOM))[:, None, None, None]
