"""A few images of a dataset, on which a network in a lower precision is checked."""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor

from registry.data.loader import collate, evenly_spaced, sample_fixed, to_batch


def sample_images(dataset: Any, count: int) -> list[Tensor]:
    """Return up to ``count`` images (3, H, W) in [0, 1] on the CPU, the same at every call.

    The list is empty if the dataset is None, or if its items have no image.
    """
    images = []
    with torch.random.fork_rng(devices=[]):  # a user's dataset may draw from torch's generator
        for index in evenly_spaced(0 if dataset is None else len(dataset), count):
            batch = to_batch(collate([sample_fixed(dataset, index)]), torch.device("cpu"))
            if batch.driving is not None:
                images.append(batch.driving[0])
            elif batch.frames is not None:
                images.append(batch.frames[0, 0])
    return images
