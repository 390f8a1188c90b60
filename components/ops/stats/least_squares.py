"""Least squares on more rows than fit into memory at once."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import numpy as np
from numpy.typing import NDArray

Array = NDArray[Any]

BLOCK_ROWS = 20_000
MIN_SINGULAR_RATIO = 1e-6  # directions below this part of the largest one are float32 noise


def row_blocks(count: int, size: int = BLOCK_ROWS) -> list[slice]:
    """Return consecutive slices of at most ``size`` rows that cover ``count`` rows."""
    return [slice(start, start + size) for start in range(0, max(count, 1), size)]


def least_squares(blocks: Iterable[tuple[Array, Array]]) -> Array:
    """Return the weights w of least norm that minimise |x w - y| over the rows of all blocks.

    With x = Q R, the rows seen so far are replaced by R and Q^T y. That keeps the solution and the
    singular values, whereas the normal equations would square the condition number.

    Shapes: each block has x (n, P) and y (n, Q); returns (P, Q).
    """
    remaining = iter(blocks)
    x, y = next(remaining)
    for next_x, next_y in remaining:
        orthonormal, triangular = np.linalg.qr(x)
        x = np.concatenate((triangular, next_x))
        y = np.concatenate((orthonormal.T @ y, next_y))
    # not a solve: unused landmarks may all collapse to one point
    return np.linalg.lstsq(x, y, rcond=MIN_SINGULAR_RATIO)[0]
