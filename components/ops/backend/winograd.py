"""3x3 convolutions with a quarter of the multiplications.

Winograd's minimal filtering F(4x4, 3x3) (Lavin and Gray, 2016): each patch of 6 x 6 pixels and each
kernel is transformed into 36 values, whose 36 products give a tile of 4 x 4 results. Direct
convolution takes 144. Summed over channels, these are 36 matrix products. cuDNN does this on GPUs;
on a CPU, torch does not.

The transforms are sparse matrices that also pad the maps and split them into patches. Their
transposes give the gradients.

Legend: B batch, C input channels, D output channels, H W map size, N tiles.
"""

from dataclasses import dataclass
from functools import lru_cache
from typing import Any

import numpy as np
import torch
from torch import Tensor

TILE_SIZE, PATCH_SIZE = 4, 6
# the sixth point is infinity; these have smaller rounding errors than 0, ±1, ±2
INTERPOLATION_POINTS = (0, 2 / 3, -2 / 3, 3 / 2, -3 / 2)
TILES_PER_THREAD = 128  # enough for fast products, few enough for the cache


def winograd(x: Tensor, weight: Tensor, bias: Tensor | None = None) -> Tensor:
    """Return ``F.conv2d(x, weight, bias, padding=1)``, channels last, and with the same gradients.

    In float32 they differ by a few millionths of the largest value.

    Shapes:
        x (B, C, H, W) on a CPU, weight (D, C, 3, 3), bias (D,) -> (B, D, H, W)
    """
    return _Winograd.apply(x, weight, bias)


class _Winograd(torch.autograd.Function):
    """Saves its inputs for the backward pass: transformed patches are 2.25 times as large."""

    @staticmethod
    def forward(ctx: Any, x: Tensor, weight: Tensor, bias: Tensor | None) -> Tensor:
        # frozen kernels, such as VGG's, need only the shape of the input
        saved_input = x if ctx.needs_input_grad[1] else x.new_zeros(()).expand_as(x)
        ctx.save_for_backward(saved_input, weight)
        shape = len(x), len(weight), *x.shape[2:]
        result = torch.empty(shape, dtype=x.dtype, memory_format=torch.channels_last)
        kernels, pixels, out = _transform_kernels(weight).mT, _to_nhwc(x), result.movedim(1, -1)
        for patches, tiles in _split_input(x, weight):
            chunk = tiles.apply_transposed(torch.bmm(patches.apply(pixels), kernels))
            if bias is None:
                out[tiles.index] = chunk
            else:
                torch.add(chunk, bias, out=out[tiles.index])
        return result

    @staticmethod
    def backward(ctx: Any, grad: Tensor) -> tuple[Tensor | None, ...]:
        x, weight = ctx.saved_tensors
        needs_grad = ctx.needs_input_grad
        if torch.is_grad_enabled():  # the gradient will be differentiated, too
            geometry = [len(weight)], [1, 1], [1, 1], [1, 1], False, [0, 0], 1
            return torch.ops.aten.convolution_backward(grad, x, weight, *geometry, needs_grad)
        grad, grad_x, grad_weight = _to_nhwc(grad), None, None
        if needs_grad[0]:
            kernels, grad_x = _transform_kernels(weight), x.new_zeros(*grad.shape[:3], x.shape[1])
        if needs_grad[1]:
            pixels = _to_nhwc(x)
            sums = x.new_zeros(len(weight), PATCH_SIZE**2, x.shape[1]).transpose(0, 1)
        for patches, tiles in _split_input(x, weight):
            grad_tiles = tiles.apply(grad)
            if grad_x is not None:
                grad_x[patches.index].add_(patches.apply_transposed(torch.bmm(grad_tiles, kernels)))
            if needs_grad[1]:
                torch.baddbmm(sums, grad_tiles.mT, patches.apply(pixels), out=sums)
        if needs_grad[1]:
            taps = _kernel_transform(len(weight), x.dtype)(sums.transpose(0, 1), True)
            grad_weight = taps.view(len(weight), 3, 3, -1)
        gradients = (
            None if gradient is None else gradient.movedim(-1, 1)
            for gradient in (grad_x, grad_weight)
        )
        return *gradients, grad.sum(dim=(0, 1, 2)) if needs_grad[2] else None


def _to_nhwc(maps: Tensor) -> Tensor:
    """Return maps (B, C, H, W) as contiguous (B, H, W, C), without a graph."""
    return maps.detach().movedim(1, -1).contiguous()


def _vandermonde(count: int) -> Any:
    """Return the matrix (6, count) that evaluates a polynomial at the points."""
    return np.vstack((np.vander(INTERPOLATION_POINTS, count, increasing=True), np.eye(count)[-1]))


@lru_cache(maxsize=64)
def _kernel_transform(outputs: int, dtype: torch.dtype) -> SparseMatrix:
    return SparseMatrix(block_matrix([np.kron(_vandermonde(3), _vandermonde(3))], outputs), dtype)


def _transform_kernels(weight: Tensor) -> Tensor:
    """Return kernels (D, C, 3, 3) transformed to (36, D, C)."""
    transformed = _kernel_transform(len(weight), weight.dtype)(_to_nhwc(weight))
    return transformed.view(len(weight), PATCH_SIZE**2, -1).transpose(0, 1)


@dataclass(frozen=True, slots=True)
class _BlockTransform:
    """The transform of the patches or tiles of one chunk: some images, or some rows of one."""

    index: tuple[slice, slice]
    shape: tuple[int, int, int]
    horizontal: SparseMatrix
    vertical: SparseMatrix

    def apply(self, pixels: Tensor) -> Tensor:
        """Return their transforms (36, N, C), given all maps (B, H, W, C)."""
        transformed = self.vertical(self.horizontal(pixels[self.index]))
        return transformed.view(PATCH_SIZE**2, -1, pixels.shape[-1])

    def apply_transposed(self, transformed: Tensor) -> Tensor:
        """Apply the transposed transform: from (36, N, C) to the maps at ``index``."""
        return self.horizontal(self.vertical(transformed, True), True).view(*self.shape, -1)


def _split_input(x: Tensor, weight: Tensor) -> list[tuple[_BlockTransform, _BlockTransform]]:
    """Return the patch transform and the tile transform of each chunk of the input."""
    tiles = max(TILES_PER_THREAD * torch.get_num_threads(), min(weight.shape[:2]))
    return _plan_chunks(len(x), x.shape[2], x.shape[3], tiles, x.dtype)


@lru_cache(maxsize=256)
def _plan_chunks(
    batch: int, height: int, width: int, tiles: int, dtype: torch.dtype
) -> list[tuple[_BlockTransform, _BlockTransform]]:
    rows = TILE_SIZE * max(tiles * TILE_SIZE // width, 1)
    images = max(rows // height, 1)

    def make_block(first_image: int, top: int, halo: int) -> _BlockTransform:
        start, stop = max(top - halo, 0), min(top + rows + halo, height)
        shape = min(images, batch - first_image), stop - start, width
        transforms = _axis_transforms(shape, halo, top - start, min(rows, height - top), dtype)
        return _BlockTransform(
            (slice(first_image, first_image + images), slice(start, stop)), shape, *transforms
        )

    return [
        (make_block(first_image, top, 1), make_block(first_image, top, 0))
        for first_image in range(0, batch, images)
        for top in range(0, height, rows)
    ]


@lru_cache(maxsize=256)
def _axis_transforms(
    shape: tuple[int, int, int], halo: int, top_offset: int, rows: int, dtype: torch.dtype
) -> tuple[SparseMatrix, SparseMatrix]:
    """Return the transforms along both axes, of blocks that are ``halo`` wider than a tile.

    The tiles cover ``rows`` rows of the maps (images, height, width), starting at ``top_offset``.
    """
    from scipy.sparse import vstack

    matrix = np.linalg.inv(_vandermonde(PATCH_SIZE)).T if halo else _vandermonde(TILE_SIZE)
    matrix[abs(matrix) < 1e-12] = 0

    def axis_matrix(size: int, offset: int, covered: int) -> Any:
        starts = range(0, covered, TILE_SIZE)
        blocks = np.zeros((PATCH_SIZE, len(starts), starts[-1] + TILE_SIZE + 2 * halo))
        for i, start in enumerate(starts):
            blocks[:, i, start : start + TILE_SIZE + 2 * halo] = matrix
        return blocks[..., halo - offset :][..., :size]  # the rest would multiply the padding

    images, height, width = shape
    horizontal = block_matrix(axis_matrix(width, 0, width), images * height)
    vertical = vstack(
        [
            block_matrix([block], PATCH_SIZE * images)
            for block in axis_matrix(height, top_offset, rows)
        ]
    )
    return SparseMatrix(horizontal, dtype), SparseMatrix(vertical, dtype)


class SparseMatrix:
    """A SciPy sparse matrix (m, n), for products without a gradient.

    They are computed by ``torch.embedding_bag``, which for such small matrices is faster than
    gathering the rows for a dense product.
    """

    def __init__(self, matrix: Any, dtype: torch.dtype) -> None:
        self.shape: tuple[int, int] = matrix.shape
        self.bags = [_embedding_bag_args(operand.tocsr(), dtype) for operand in (matrix, matrix.T)]

    def __call__(self, rows: Tensor, transposed: bool = False) -> Tensor:
        """Return the product with contiguous values, taken as n rows; if ``transposed``, as m.

        Shapes:
            n * L values -> (m, L)
        """
        table = rows.view(self.shape[not transposed], -1)
        return torch.embedding_bag(table, *self.bags[transposed])[0]


def _embedding_bag_args(matrix: Any, dtype: torch.dtype) -> tuple[Any, ...]:
    """Return the arguments of ``torch.embedding_bag`` for weighted sums."""
    matrix.eliminate_zeros()
    index, starts = torch.tensor(matrix.indices), torch.tensor(matrix.indptr)
    return index, starts, False, 0, False, torch.tensor(matrix.data, dtype=dtype), True


def block_matrix(matrices: Any, inputs: int) -> Any:
    """Return a sparse matrix that applies each of P small matrices to each of the inputs.

    Shapes:
        matrices (P, m, n) -> (P * inputs * m, inputs * n)
    """
    from scipy import sparse

    return sparse.vstack([sparse.kron(sparse.eye(inputs), block, "csr") for block in matrices])
