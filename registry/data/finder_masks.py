"""Keep a finder's masks away from datasets and transforms that would leave them misplaced."""

from dataclasses import replace
from typing import Any, cast

import numpy as np
from torch import Tensor

from registry.contract import Batch
from registry.typecheck import is_shipped

FINDER_MASK_KEYS = ("finder_mask", "source_finder_mask")


def sample_with_masks(dataset: Any, index: int, rng: np.random.Generator) -> dict[str, Any]:
    """Return an item of a dataset, with its finder's masks if it has any.

    A user's subclass gets none unasked, since its ``sample`` may crop or flip the images.
    """
    has_masks = is_shipped(type(dataset)) and hasattr(dataset, "sample_with_masks")
    sample = dataset.sample_with_masks if has_masks else dataset.sample
    return dict(sample(index, rng))


def apply_transform(transform: Any, batch: Batch, seeds: Tensor) -> Batch:
    """Return a transformed batch; without its masks if they may no longer match its images."""
    keeps_masks = getattr(transform, "keeps_finder_masks", False) is True
    if batch.finder_mask is None or keeps_masks or is_shipped(type(transform)):
        return cast(Batch, transform(batch, seeds))
    result: Batch = transform(replace(batch, finder_mask=None, source_finder_mask=None), seeds)
    if all(getattr(result, key) is getattr(batch, key) for key in ("source", "driving", "target")):
        return replace(result, **{key: getattr(batch, key) for key in FINDER_MASK_KEYS})
    return result
