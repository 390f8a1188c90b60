"""Doubling a batch, for the transforms that use each item twice."""

from collections.abc import Mapping
from dataclasses import fields, is_dataclass, replace
from typing import Any

import torch
from torch import Tensor


def repeat_items(value: Any) -> Any:
    """Return a batch, or one of its fields, followed by a copy of its items."""
    if is_dataclass(value) and not isinstance(value, type):  # the batch, and a spline in it
        return replace(
            value, **{f.name: repeat_items(getattr(value, f.name)) for f in fields(value)}
        )
    if isinstance(value, Mapping):
        return {name: repeat_items(item) for name, item in value.items()}
    if isinstance(value, list) and all(isinstance(column, Tensor) for column in value):
        return [repeat_items(column) for column in value]  # collated from a list in each item
    if isinstance(value, (tuple, list)):
        return 2 * value
    return torch.cat((value, value)) if isinstance(value, Tensor) and value.ndim else value
