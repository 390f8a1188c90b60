"""Count the different images that a training shows, to estimate the size of its feature cache."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import torch
from torch import Tensor

from registry.data.loader import LazyDatasets, collate, to_batch, training_items

CPU = torch.device("cpu")


def count_training_views(
    datasets: LazyDatasets, transforms: Sequence[Any], seed: int, is_scored: bool
) -> int:
    """Return how many different images of ``data.train`` are cached, beyond those of the scores."""
    data, dataset = datasets.data, datasets("train")
    if dataset is None:
        return 0
    items = training_items(datasets, seed)
    num_items = len(items.item_indices)
    batch = to_batch(collate([items[0]]), CPU, transforms)
    views = [x for x in (batch.source, batch.driving, batch.warped) if x is not None]
    per_item = 1  # without data.views, only unchanged images are cached
    num_sources = 0
    if views and data.views is not None and not _are_plain_frames(views, items[0], dataset):
        per_item = data.views * len({view.numpy().tobytes() for view in views})
    elif views and data.views and not views[0].equal(views[-1]):
        # with data.train_size, the sources are mostly no items themselves
        num_sources = min(len(dataset) - num_items, data.views * num_items)
    if is_scored and data.fit == data.train and not transforms:
        per_item -= 1  # already counted
    return num_sources + num_items * per_item


def _are_plain_frames(views: list[Tensor], item: Mapping[str, Any], dataset: Any) -> bool:
    """Return whether an item's views are frames of its clip as they are, which items share."""
    plain = to_batch(collate([item]), CPU, ())
    frames = [x[0] for x in (plain.source, plain.driving) if x is not None]
    if not all(any(map(image.equal, frames)) for view in views for image in view):
        return False
    draws = (dataset.sample(0, np.random.default_rng(seed)) for seed in range(3))
    return len({np.asarray(each["target"]).tobytes() for each in draws}) == 1
