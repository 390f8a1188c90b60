"""Pair the keypoints of a model and of datasets by their names, since tools order them freely."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

import numpy as np

from registry.data.loader import LazyDatasets
from registry.errors import ConfigError
from registry.type_aliases import Array

Pairs = tuple[list[int], list[int]]


def get_names(dataset: Any) -> Sequence[str]:
    """Return a dataset's keypoint names; empty if it has none, or is None."""
    names = getattr(dataset, "keypoint_names", None)
    return () if names is None else tuple(names)


def find_model_names(cfg: Mapping[str, Any], datasets: LazyDatasets) -> Sequence[str]:
    """Return the names that a config states, else those of the labels or poses that it learns."""
    stated = cfg.get("keypoint_names")
    if stated and not isinstance(stated, str):
        return tuple(stated)
    with suppress(ConfigError, OSError):  # a model can be scored without its training data
        return get_names(datasets("train" if cfg["data"].get("annotated") else "prior"))
    return ()


def pair_names(first: Sequence[str], second: Sequence[str]) -> Pairs | None:
    """Return the indices of the shared names in both lists; None if the order must pair them."""
    shared = [name for name in second if name in first]
    pairs = [first.index(name) for name in shared], [second.index(name) for name in shared]
    if pairs[0] == pairs[1] and len(first) == len(second):
        return None
    # One tool counts from 0 and another from 1, so an equal number need not be the same keypoint.
    are_numbers = all(name[-1:].isdigit() for name in shared)
    return None if are_numbers and set(first) != set(second) else pairs


def reorder(points: Array, source: Sequence[str], target: Sequence[str]) -> Array:
    """Return points (..., J, 2) of the source's names in the target's order; NaN if they lack."""
    pairs = pair_names(source, target)
    if pairs is None:
        return points
    result = np.full((*points.shape[:-2], len(target), 2), np.nan)
    result[..., pairs[1], :] = points[..., pairs[0], :]
    return result
