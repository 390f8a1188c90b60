"""The backgrounds of a prepared set, from its masks and its camera's motion."""

from __future__ import annotations

from collections import OrderedDict
from functools import partial
from typing import Any

import numpy as np

from components.data.store.training_masks import TrainingMasks
from components.data.tracking.motion.background import lru_get
from components.data.tracking.motion.moving_background import MovingBackground, View, widen_mask
from components.data.tracking.motion.windows import inside_frame, step_between_windows
from registry.image_size import as_pair
from registry.subjects import NO_MASK
from registry.type_aliases import Array

MAX_CACHE_BYTES = 256 * 2**20
MAX_CACHED_CLIPS = 16


class MaskedBackgrounds:
    """Each frame without its subject; it is computed when it is first read.

    Args:
        masks: those of the set.
    """

    def __init__(self, masks: TrainingMasks) -> None:
        self._store = masks.store
        self._masks = masks
        self._size = as_pair(masks.store.image_size)[::-1]
        self._clips: OrderedDict[int, MovingBackground] = OrderedDict()
        self._cache: dict[tuple[int, int], Array] = {}

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_clips": OrderedDict(), "_cache": {}}

    def read(self, clip: int, t: int) -> Array:
        """Return the background (H, W, 3) uint8 of a frame; without a mask, the frame itself."""
        if (clip, t) in self._cache:
            return self._cache[clip, t].copy()
        if self._store.finding(clip).get("photographs"):
            filled = MovingBackground(lambda _: self._view(clip, t), 1).fill(0)
        else:
            filled = lru_get(self._clips, clip, self._open_clip, MAX_CACHED_CLIPS).fill(t)
        hole = widen_mask(self._masks.read(clip, t) > 0)
        background = np.where(hole[..., None], filled, self._store.image(clip, t))
        if len(self._cache) * background.nbytes < MAX_CACHE_BYTES:
            self._cache[clip, t] = background.copy()
        return background

    def _open_clip(self, clip: int) -> MovingBackground:
        num_frames = int(self._store.lengths[clip])
        return MovingBackground(partial(self._view, clip), num_frames, partial(self._step, clip))

    def _view(self, clip: int, t: int) -> View:
        mask = self._masks.read(clip, t)
        hole = widen_mask(mask > 0) | (mask == NO_MASK)
        if frame_size := self._store.recording_size(clip):
            hole |= ~inside_frame(self._store.window(clip, t), frame_size, self._size)
        return View(self._store.image(clip, t), hole)

    def _step(self, clip: int, t: int) -> Array | None:
        store = self._store
        step = store.camera_step(clip, t) if store.finding(clip)["camera_moves"] else np.eye(3)
        if step is None:
            return None
        windows = store.window(clip, t - 1), store.window(clip, t)
        return step_between_windows(step, *windows, self._size)
