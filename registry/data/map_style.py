"""The base of the built-in datasets, by which they go into a plain ``DataLoader``."""

from collections.abc import Sequence
from typing import Any

import numpy as np

MAX_SEED = 2**62


class MapStyleDataset:
    """Gives ``dataset[index]`` to a class with ``__len__``, and ``sample`` or ``keypoints``."""

    keypoint_names: Sequence[str] = ()
    edges: Sequence[tuple[Any, ...]] = ()
    flip_pairs: Sequence[tuple[Any, ...]] = ()

    def keypoints(self, index: int) -> Any:
        """Return an item's annotated pose (J, 2); None if it has none, or only pseudo-labels."""

    def __getitem__(self: Any, index: int) -> dict[str, Any]:
        """Return the item of ``sample``; for a dataset of poses, only its ``keypoints`` (J, 2).

        Random choices come from torch's generator, which a ``DataLoader`` seeds anew for each
        worker and epoch. Training does not use this method.

        Raises:
            IndexError: there is no such item.
        """
        import torch  # lazy: registering a dataset must not import torch

        if not -len(self) <= index < len(self):
            raise IndexError(f"there is no item {index} in a dataset of {len(self)}.")
        index = range(len(self))[index]
        if not hasattr(self, "sample"):
            return {"keypoints": self.keypoints(index)}
        seed = int(torch.randint(MAX_SEED, (), device="cpu"))
        item = self.sample(index, np.random.default_rng(seed))
        # torch refuses a mirrored view, and warns of an array that is read-only
        return {
            key: value.copy() if isinstance(value, np.ndarray) else value
            for key, value in item.items()
        }
