"""Constant sparse matrices that are applied to maps on a CPU, along with their transposes."""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor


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
