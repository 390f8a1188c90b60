"""Single frames of a dataset of clips, for the datasets that pair them in their own way."""

from typing import Any

from components.data.media.grayscale import expand_gray
from registry.protocols import ClipDataset
from registry.type_aliases import Array
from registry.typecheck import is_shipped


def read_rgb(dataset: ClipDataset, frame: int) -> Array:
    """Return a frame as (H, W, 3), also if the dataset is grey."""
    return expand_gray(dataset.image(frame))


def read_extra(dataset: ClipDataset, frame: int, last_frame: int) -> dict[str, Any]:
    """Return the entries of a frame's item that go into ``Batch.extra``.

    There are none if the dataset has no item ``last_frame``, as its items are then not its frames.
    """
    origin = dataset
    while is_shipped(type(origin)) and hasattr(origin, "frame_dataset"):
        origin = origin.frame_dataset
    # ours have none, and would load two images
    if is_shipped(type(origin)) or last_frame >= len(dataset):
        return {}
    from registry.data.loader import sample_fixed, select_extra  # imports torch

    return select_extra(sample_fixed(dataset, frame))
