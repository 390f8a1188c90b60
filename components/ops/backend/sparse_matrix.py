"""Constant sparse matrices that are applied to maps on a CPU, along with their transposes."""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor


class Sparse:
    """A matrix (m, n) of scipy's, for products without a gradient.

    Torch's bags of embeddings compute them: that is faster than copying the rows together for
    dense products with a matrix that is this small.
    """

    def __init__(self, matrix: Any, dtype: torch.dtype) -> None:
        self.shape: tuple[int, int] = matrix.shape
        self.bags = [_bags(each.tocsr(), dtype) for each in (matrix, matrix.T)]

    def __call__(self, rows: Tensor, transposed: bool = False) -> Tensor:
        """Return the product with contiguous values, taken as n rows; if ``transposed``, as m.

        Shapes:
            n * L values -> (m, L)
        """
        table = rows.view(self.shape[not transposed], -1)
        return torch.embedding_bag(table, *self.bags[transposed])[0]


def _bags(matrix: Any, dtype: torch.dtype) -> tuple[Any, ...]:
    """Return the arguments of ``torch.embedding_bag`` for weighted sums."""
    matrix.eliminate_zeros()
    index, starts = torch.tensor(matrix.indices), torch.tensor(matrix.indptr)
    return index, starts, False, 0, False, torch.tensor(matrix.data, dtype=dtype), True


def block_matrix(matrices: Any, inputs: int) -> Any:
    """Return scipy's matrix that applies each of several small ones to each of several inputs.

    Shapes:
        matrices (P, m, n) -> (P * inputs * m, inputs * n)
    """
    from scipy import sparse

    return sparse.vstack([sparse.kron(sparse.eye(inputs), each, "csr") for each in matrices])
