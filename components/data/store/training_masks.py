"""The masks of a prepared set from which losses learn."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import numpy as np

from components.data.store.reader import FrameStore
from registry.image_size import as_pair
from registry.subjects import NO_MASK
from registry.type_aliases import Array

MAX_CACHE_BYTES = 128 * 2**20


def has_training_masks(finding: Mapping[str, Any]) -> bool:
    """Return whether a clip has masks, and others than those by motion, which lack what rests."""
    return not finding.get("rough_masks", True)


class TrainingMasks:
    """The stored masks of the clips for which `has_training_masks` holds.

    Args:
        store: the set, which decides their size.

    Attributes:
        clips: the positions of the clips that have such masks.
    """

    def __init__(self, store: FrameStore) -> None:
        self.store = store
        self._cache: dict[tuple[int, int], Array] = {}
        self.clips = {
            clip for clip in range(len(store.lengths)) if has_training_masks(store.finding(clip))
        }

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_cache": {}}

    def read(self, clip: int, t: int) -> Array:
        """Return a frame's mask (H, W) int8: 1 on the subject and 0 beside it, or all `NO_MASK`."""
        if (clip, t) in self._cache:
            return self._cache[clip, t].copy()
        shares = self.store.subject_mask(clip, t) if clip in self.clips else None
        if shares is None:
            return np.full(as_pair(self.store.image_size), NO_MASK, np.int8)
        mask = (shares >= 0.5).astype(np.int8)
        if len(self._cache) * mask.nbytes < MAX_CACHE_BYTES:
            self._cache[clip, t] = mask.copy()
        return mask

    def nearest_masked(self, clip: int, t: int, allowed: range) -> int:
        """Return the allowed frame nearest to t that has a mask; t itself if there is none.

        Nothing separates the subject from the background in a frame where the finder lost it.
        """
        for distance in range(len(allowed) if clip in self.clips else 0):
            for other in (t - distance, t + distance):
                if other in allowed and self.read(clip, other)[0, 0] != NO_MASK:
                    return other
        return t
