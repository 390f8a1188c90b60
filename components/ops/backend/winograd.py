"""3x3 convolutions with a quarter of the multiplications.

Winograd's minimal filtering F(4x4, 3x3) (Lavin and Gray, 2016): each patch of 6 x 6 pixels and each
kernel is turned into 36 numbers, whose 36 products give a tile of 4 x 4 results. The direct way
takes 144. Summed over channels, these are 36 matrix products. cuDNN does this on GPUs; on a CPU,
torch does not.

The transforms are sparse matrices that also pad the maps and cut them up. Their transposes give
the gradients.

Legend: B batch, C input channels, D output channels, H W map size, N tiles.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache
from typing import Any

import numpy as np
import torch
from torch import Tensor

from components.ops.backend.sparse_matrix import Sparse, block_matrix

TILE, PATCH = 4, 6
POINTS = (0, 2 / 3, -2 / 3, 3 / 2, -3 / 2)  # and infinity; they round better than 0, ±1, ±2
AT_ONCE = 128  # tiles for each thread: enough for fast products, few enough for the cache


def winograd(x: Tensor, weight: Tensor, bias: Tensor | None = None) -> Tensor:
    """Return ``F.conv2d(x, weight, bias, padding=1)``, channels last, and with the same gradients.

    In float32 they differ by a few millionths of the largest value.

    Shapes:
        x (B, C, H, W) on a CPU, weight (D, C, 3, 3), bias (D,) -> (B, D, H, W)
    """
    return _Winograd.apply(x, weight, bias)


class _Winograd(torch.autograd.Function):
    """Keeps its inputs for the backward pass: transformed patches are 2.25 times as large."""

    @staticmethod
    def forward(ctx: Any, x: Tensor, weight: Tensor, bias: Tensor | None) -> Tensor:
        # frozen kernels, such as VGG's, need only the shape of the input
        kept = x if ctx.needs_input_grad[1] else x.new_zeros(()).expand_as(x)
        ctx.save_for_backward(kept, weight)
        shape = len(x), len(weight), *x.shape[2:]
        result = torch.empty(shape, dtype=x.dtype, memory_format=torch.channels_last)
        kernels, pixels, out = _kernels(weight).mT, _pixels(x), result.movedim(1, -1)
        for patches, tiles in _parts(x, weight):
            found = tiles.back(torch.bmm(patches.of(pixels), kernels))
            if bias is None:
                out[tiles.where] = found
            else:
                torch.add(found, bias, out=out[tiles.where])
        return result

    @staticmethod
    def backward(ctx: Any, grad: Tensor) -> tuple[Tensor | None, ...]:
        x, weight = ctx.saved_tensors
        wanted = ctx.needs_input_grad
        if torch.is_grad_enabled():  # the gradient will be differentiated, too
            geometry = [len(weight)], [1, 1], [1, 1], [1, 1], False, [0, 0], 1
            return torch.ops.aten.convolution_backward(grad, x, weight, *geometry, wanted)
        grad, of_x, of_weight = _pixels(grad), None, None
        if wanted[0]:
            kernels, of_x = _kernels(weight), x.new_zeros(*grad.shape[:3], x.shape[1])
        if wanted[1]:
            pixels, sums = (
                _pixels(x),
                x.new_zeros(len(weight), PATCH**2, x.shape[1]).transpose(0, 1),
            )
        for patches, tiles in _parts(x, weight):
            given = tiles.of(grad)
            if of_x is not None:
                of_x[patches.where].add_(patches.back(torch.bmm(given, kernels)))
            if wanted[1]:
                torch.baddbmm(sums, given.mT, patches.of(pixels), out=sums)
        if wanted[1]:
            taps = _of_kernels(len(weight), x.dtype)(sums.transpose(0, 1), True)
            of_weight = taps.view(len(weight), 3, 3, -1)
        maps = (None if each is None else each.movedim(-1, 1) for each in (of_x, of_weight))
        return *maps, grad.sum(dim=(0, 1, 2)) if wanted[2] else None


def _pixels(maps: Tensor) -> Tensor:
    """Return maps (B, C, H, W) as contiguous (B, H, W, C), without a graph."""
    return maps.detach().movedim(1, -1).contiguous()


def _powers(count: int) -> Any:
    """Return the matrix (6, count) that evaluates a polynomial at the points."""
    return np.vstack((np.vander(POINTS, count, increasing=True), np.eye(count)[-1]))


@lru_cache(maxsize=64)
def _of_kernels(outputs: int, dtype: torch.dtype) -> Sparse:
    return Sparse(block_matrix([np.kron(_powers(3), _powers(3))], outputs), dtype)


def _kernels(weight: Tensor) -> Tensor:
    """Return kernels (D, C, 3, 3) transformed to (36, D, C)."""
    found = _of_kernels(len(weight), weight.dtype)(_pixels(weight))
    return found.view(len(weight), PATCH**2, -1).transpose(0, 1)


@dataclass(frozen=True, slots=True)
class _Squares:
    """The patches or the tiles of some images, or of some rows of one."""

    where: tuple[slice, slice]
    shape: tuple[int, int, int]
    across: Sparse
    down: Sparse

    def of(self, pixels: Tensor) -> Tensor:
        """Return their transforms (36, N, C), given all maps (B, H, W, C)."""
        return self.down(self.across(pixels[self.where])).view(PATCH**2, -1, pixels.shape[-1])

    def back(self, found: Tensor) -> Tensor:
        """Return the transpose of that: from (36, N, C) to the maps at ``where``."""
        return self.across(self.down(found, True), True).view(*self.shape, -1)


def _parts(x: Tensor, weight: Tensor) -> list[tuple[_Squares, _Squares]]:
    """Return the patches and the tiles of each part of the maps."""
    tiles = max(AT_ONCE * torch.get_num_threads(), min(weight.shape[:2]))
    return _divided(len(x), x.shape[2], x.shape[3], tiles, x.dtype)


@lru_cache(maxsize=256)
def _divided(
    batch: int, height: int, width: int, tiles: int, dtype: torch.dtype
) -> list[tuple[_Squares, _Squares]]:
    rows = TILE * max(tiles * TILE // width, 1)
    images = max(rows // height, 1)

    def squares(first: int, top: int, halo: int) -> _Squares:
        start, stop = max(top - halo, 0), min(top + rows + halo, height)
        shape = min(images, batch - first), stop - start, width
        both = _transforms(shape, halo, top - start, min(rows, height - top), dtype)
        return _Squares((slice(first, first + images), slice(start, stop)), shape, *both)

    return [
        (squares(first, top, 1), squares(first, top, 0))
        for first in range(0, batch, images)
        for top in range(0, height, rows)
    ]


@lru_cache(maxsize=256)
def _transforms(
    shape: tuple[int, int, int], halo: int, above: int, rows: int, dtype: torch.dtype
) -> tuple[Sparse, Sparse]:
    """Return the transforms along both axes, of squares that are ``halo`` wider than a tile.

    Their tiles cover so many ``rows`` of the maps (images, height, width), after those ``above``.
    """
    from scipy.sparse import vstack

    matrix = np.linalg.inv(_powers(PATCH)).T if halo else _powers(TILE)
    matrix[abs(matrix) < 1e-12] = 0

    def along(size: int, before: int, covered: int) -> Any:
        starts = range(0, covered, TILE)
        found = np.zeros((PATCH, len(starts), starts[-1] + TILE + 2 * halo))
        for i, start in enumerate(starts):
            found[:, i, start : start + TILE + 2 * halo] = matrix
        return found[..., halo - before :][..., :size]  # what is cut off would meet the padding

    images, height, width = shape
    across = block_matrix(along(width, 0, width), images * height)
    down = vstack([block_matrix([each], PATCH * images) for each in along(height, above, rows)])
    return Sparse(across, dtype), Sparse(down, dtype)
