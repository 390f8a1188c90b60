"""The cheapest path through the states of a chain."""

from collections.abc import Iterable
from typing import Any

import numpy as np
from numpy.typing import NDArray


def viterbi(costs: NDArray[Any], transitions: Iterable[NDArray[Any]]) -> NDArray[Any]:
    """Return the cheapest states of each of any number of independent chains.

    Shapes: costs (T, ..., S), T - 1 transitions (..., to, from) -> (T, ...)
    """
    total = costs[0].astype(np.float64)
    previous = np.zeros(costs.shape, np.uint8)
    for t, transition in enumerate(transitions, start=1):
        paths = total[..., None, :] + transition
        previous[t] = paths.argmin(axis=-1)
        total = paths.min(axis=-1) + costs[t]
    states = np.full(costs.shape[:-1], total.argmin(axis=-1))
    chains = np.indices(states.shape[1:], sparse=True)
    for t in range(len(costs) - 1, 0, -1):
        states[t - 1] = previous[t, *chains, states[t]]
    return states
