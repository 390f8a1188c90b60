"""Try a config at other image sizes, to tell whether its own is the reason for a failure."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

import torch
from torch import Tensor

from registry.image_size import SIZE_ARGUMENTS, ImageSize, as_pair, as_size

SIZE_MULTIPLES = (2, 4, 8, 16, 32, 64)  # suggested image sizes are multiples of these

BuildModule = Callable[[Mapping[str, Any]], Any]


def suggest_sizes(
    cfg: Mapping[str, Any], arrays: Mapping[str, Any], size: ImageSize, build: BuildModule
) -> list[ImageSize]:
    """Return the nearest smaller and larger image sizes that the model accepts, if any."""
    below = round_size(size, math.floor)
    above = round_size(size, math.ceil)
    nearest = (
        next(_working_sizes(cfg, arrays, size, candidates, build), None)
        for candidates in (below, above)
    )
    return [candidate for candidate in nearest if candidate is not None]


def round_size(size: ImageSize, rounding: Callable[[float], int]) -> list[ImageSize]:
    """Return the other sizes that rounding to ``SIZE_MULTIPLES`` gives, the nearest first."""
    height, width = as_pair(size)
    pairs = ((n * rounding(height / n), n * rounding(width / n)) for n in SIZE_MULTIPLES)
    return [as_size(pair) for pair in dict.fromkeys(pairs) if min(pair) and pair != (height, width)]


def _working_sizes(
    cfg: Mapping[str, Any],
    arrays: Mapping[str, Any],
    size: ImageSize,
    candidates: Iterable[ImageSize],
    build: BuildModule,
) -> Iterator[ImageSize]:
    """Yield the candidate image sizes at which a forward pass succeeds."""
    for candidate in candidates:
        try:
            build(replace_size(cfg, size, candidate))(**_resize_batch(arrays, size, candidate))
        except (Exception, SystemExit):  # whatever the reason, this size is not suggested
            continue
        yield candidate


def replace_size(node: Any, old: ImageSize, new: ImageSize) -> Any:
    """Return a config with another image size."""
    if isinstance(node, Mapping):
        return {
            key: new
            if key in SIZE_ARGUMENTS and value and as_size(value) == old
            else replace_size(value, old, new)
            for key, value in node.items()
        }
    if isinstance(node, (list, tuple)):
        return [replace_size(value, old, new) for value in node]
    return node


def _resize_batch(arrays: Mapping[str, Any], old: ImageSize, new: ImageSize) -> dict[str, Any]:
    """Return a batch with images, masks and flow resized, by nearest-neighbour sampling."""
    rows, columns = (torch.arange(n) * side // n for side, n in zip(as_pair(old), as_pair(new)))
    resized = dict(arrays)
    for key, value in arrays.items():
        shape = value.shape if isinstance(value, Tensor) else ()
        for axis in range(1, len(shape) - 1):
            if shape[axis : axis + 2] == as_pair(old):
                resized[key] = value.index_select(axis, rows).index_select(axis + 1, columns)
                break
    return resized
