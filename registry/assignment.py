"""Minimum-cost matching, on which every tracker and every comparison of instances is built."""

import math

import numpy as np
from numpy.typing import NDArray

from registry.type_aliases import Array


def match(costs: Array, max_cost: float = math.inf) -> tuple[NDArray[np.intp], NDArray[np.intp]]:
    """Pair rows with columns, each at most once, such that the total cost is least.

    Args:
        costs: (R, C), the cost of each pair. Either size may be 0.
        max_cost: what it costs to leave a pair unmatched. No pair of this cost or more is returned.

    Returns:
        The rows (P,) in ascending order, and the column (P,) of each.
    """
    if not costs.size:
        return np.zeros(0, np.intp), np.zeros(0, np.intp)
    if 1 in costs.shape:  # a single subject spares the slow import of SciPy
        rows, columns = np.unravel_index([costs.argmin()], costs.shape)
    else:
        from scipy.optimize import linear_sum_assignment

        rows, columns = linear_sum_assignment(np.minimum(costs, max_cost))
    is_match = costs[rows, columns] < max_cost
    return rows[is_match], columns[is_match]
