"""A few images of a dataset, on which a network in a lower precision is checked."""

from contextlib import suppress
from typing import Any

import torch
from torch import Tensor

from registry.data.loader import collate, evenly_spaced, sample_fixed, to_batch
from registry.runtime.process_state import use_fixed_random_numbers


def sample_images(dataset: Any, count: int) -> list[Tensor]:
    """Return up to ``count`` evenly spaced images (3, H, W) in [0, 1]; none if there are none."""
    # A user's dataset may need its `prepare` first. Training reports any other error.
    with use_fixed_random_numbers(), suppress(Exception):
        return _read_images(dataset, count)
    return []


def _read_images(dataset: Any, count: int) -> list[Tensor]:
    images = []
    for index in evenly_spaced(0 if dataset is None else len(dataset), count):
        batch = to_batch(collate([sample_fixed(dataset, index)]), torch.device("cpu"))
        if batch.driving is not None:
            images.append(batch.driving[0])
        elif batch.frames is not None:
            images.append(batch.frames[0, 0])
    return images
