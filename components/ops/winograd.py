"""3x3 convolutions with a quarter of the multiplications.

Winograd's minimal filtering F(4x4, 3x3) (Lavin and Gray, 2016): each patch of 6 x 6 pixels and each
kernel is turned into 36 numbers, whose 36 products give a tile of 4 x 4 results. The direct way
takes 144. Summed over channels, these are 36 matrix products. cuDNN does this on GPUs; on a CPU,
torch does not.

Legend: B batch, C input channels, D output channels, H W map size, N tiles.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

TILE, PATCH = 4, 6
POINTS = (0, 2 / 3, -2 / 3, 3 / 2, -3 / 2)  # and infinity; they round better than 0, ±1, ±2
AT_ONCE = 256  # tiles: enough for fast products, few enough for the cache


def winograd(x: Tensor, weight: Tensor, bias: Tensor | None = None) -> Tensor:
    """Return ``F.conv2d(x, weight, bias, padding=1)``, channels last, and with the same gradients.

    In float32 they differ by a few millionths of the largest value.

    Shapes:
        x (B, C, H, W), H and W multiples of 4; weight (D, C, 3, 3); bias (D,) -> (B, D, H, W)
    """
    return _Winograd.apply(x, weight, bias)


class _Winograd(torch.autograd.Function):
    """Keeps its inputs for the backward pass: transformed patches are 2.25 times as large."""

    @staticmethod
    def forward(ctx: Any, x: Tensor, weight: Tensor, bias: Tensor | None) -> Tensor:
        # frozen kernels, such as VGG's, need only the shape of the input
        kept = x if ctx.needs_input_grad[1] else x.new_zeros(()).expand_as(x)
        ctx.save_for_backward(kept, weight)
        return _convolve(x, _kernels(weight).mT, bias)

    @staticmethod
    def backward(ctx: Any, grad: Tensor) -> tuple[Tensor | None, ...]:
        x, weight = ctx.saved_tensors
        of_x, of_weight, of_bias = ctx.needs_input_grad
        if torch.is_grad_enabled():  # the gradient will be differentiated, too
            geometry = [len(weight)], [1, 1], [1, 1], [1, 1], False, [0, 0], 1
            wanted = ctx.needs_input_grad
            return torch.ops.aten.convolution_backward(grad, x, weight, *geometry, wanted)
        return (
            _convolve(grad, _kernels(weight, turned=True)) if of_x else None,
            _weight_gradient(x, grad) if of_weight else None,
            grad.sum(dim=(0, 2, 3)) if of_bias else None,
        )


def _powers(count: int) -> Any:
    """Return the matrix (6, count) that evaluates a polynomial at the points."""
    return np.vstack((np.vander(POINTS, count, increasing=True), np.eye(count)[-1]))


# the transforms along one axis; that of kernels along both, as they are so small
OF_PATCH, OF_TILE = np.linalg.inv(_powers(PATCH)).T, _powers(TILE)
OF_KERNEL = np.kron(_powers(3), _powers(3))


def _both_axes(matrix: Any, squares: Tensor) -> Tensor:
    """Return squares (n, n, ..., C) as (m * m, N, C), times a matrix (m, n) along each axis."""
    transform, (m, n) = squares.new_tensor(matrix), matrix.shape
    half = (transform @ squares.reshape(n, -1)).view(m, n, -1)
    return torch.bmm(transform.expand(m, m, n), half).view(m * m, -1, squares.shape[-1])


def _kernels(weight: Tensor, turned: bool = False) -> Tensor:
    """Return kernels (D, C, 3, 3) as (36, D, C), if ``turned`` after half a turn."""
    transform = weight.new_tensor(OF_KERNEL)
    transform = transform.flip(1) if turned else transform
    return (transform @ weight.permute(2, 3, 0, 1).reshape(9, -1)).view(-1, *weight.shape[:2])


def _tiles(maps: Tensor, side: int = TILE) -> Tensor:
    """Return a view (side, side, B, rows, columns, C) of the squares at every fourth pixel."""
    return maps.unfold(2, side, TILE).unfold(3, side, TILE).permute(4, 5, 0, 2, 3, 1)


def _patches(x: Tensor) -> Iterator[tuple[tuple[slice, ...], Tensor]]:
    """Yield some images, or some rows of one: their index, and their patches as (36, N, C)."""
    batch, _, height, width = x.shape
    rows = TILE * max(AT_ONCE * TILE // width, 1)
    images = max(rows // height, 1)
    for first in range(0, batch, images):
        own = slice(first, first + images)
        for top in range(0, height, rows):
            part = x[own, :, max(top - 1, 0) : top + rows + 1]
            part = F.pad(part, (1, 1, int(top == 0), int(top + rows >= height)))
            part = part.contiguous(memory_format=torch.channels_last)
            index = own, slice(None), slice(top, top + rows)
            yield index, _both_axes(OF_PATCH, _tiles(part, PATCH))


def _convolve(x: Tensor, kernels: Tensor, bias: Tensor | None = None) -> Tensor:
    """Return maps (B, C, H, W) convolved with transformed kernels (36, C, D)."""
    shape = len(x), kernels.shape[2], *x.shape[2:]
    out = torch.empty(shape, dtype=x.dtype, device=x.device, memory_format=torch.channels_last)
    for index, patches in _patches(x):
        tiles = _tiles(out[index])
        found = _both_axes(OF_TILE.T, torch.bmm(patches, kernels)).view(tiles.shape)
        if bias is None:
            tiles.copy_(found)
        else:
            torch.add(found, bias, out=tiles)
    return out


def _weight_gradient(x: Tensor, grad: Tensor) -> Tensor:
    """Return the gradient (D, C, 3, 3) from the input (B, C, H, W) and that of the result."""
    channels = grad.shape[1], x.shape[1]
    total = x.new_zeros(PATCH**2, *channels)
    for index, patches in _patches(x):
        torch.baddbmm(total, _both_axes(OF_TILE, _tiles(grad[index])).mT, patches, out=total)
    return (x.new_tensor(OF_KERNEL.T) @ total.flatten(1)).view(3, 3, *channels).permute(2, 3, 0, 1)
