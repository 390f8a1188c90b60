"""The masks of a prepared set from which losses learn, and the backgrounds that they leave."""

from collections import OrderedDict
from functools import partial
from typing import Any

import numpy as np

from components.data.lru import lru_get
from components.data.motion.moving_background import MovingBackground, View, widen_mask
from components.data.motion.windows import inside_frame, step_between_windows
from components.data.store.reader import FrameStore
from registry.image_size import as_pair
from registry.subjects import NO_MASK, has_training_masks
from registry.type_aliases import Array

MAX_CACHE_BYTES = 128 * 2**20
MAX_BACKGROUND_BYTES = 256 * 2**20
MAX_CACHED_CLIPS = 16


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
        self._backgrounds: dict[tuple[int, int], Array] = {}
        self._shots: OrderedDict[int, MovingBackground] = OrderedDict()
        self._size = as_pair(store.image_size)[::-1]
        self.clips = {
            clip for clip in range(len(store.lengths)) if has_training_masks(store.finding(clip))
        }

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_cache": {}, "_backgrounds": {}, "_shots": OrderedDict()}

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

    def background(self, clip: int, t: int) -> Array:
        """Return the background (H, W, 3) uint8 of a frame; without a mask, the frame itself."""
        if (clip, t) in self._backgrounds:
            return self._backgrounds[clip, t].copy()
        if self.store.finding(clip).get("photographs"):
            filled = MovingBackground(lambda _: self._view(clip, t), 1).fill(0)
        else:
            filled = lru_get(self._shots, clip, self._open_clip, MAX_CACHED_CLIPS).fill(t)
        hole = widen_mask(self.read(clip, t) > 0)
        background = np.where(hole[..., None], filled, self.store.image(clip, t))
        if len(self._backgrounds) * background.nbytes < MAX_BACKGROUND_BYTES:
            self._backgrounds[clip, t] = background.copy()
        return background

    def _open_clip(self, clip: int) -> MovingBackground:
        num_frames = int(self.store.lengths[clip])
        return MovingBackground(partial(self._view, clip), num_frames, partial(self._step, clip))

    def _view(self, clip: int, t: int) -> View:
        mask = self.read(clip, t)
        hole = widen_mask(mask > 0) | (mask == NO_MASK)
        if frame_size := self.store.recording_size(clip):
            hole |= ~inside_frame(self.store.window(clip, t), frame_size, self._size)
        return View(self.store.image(clip, t), hole)

    def _step(self, clip: int, t: int) -> Array | None:
        store = self.store
        step = store.camera_step(clip, t) if store.finding(clip)["camera_moves"] else np.eye(3)
        if step is None:
            return None
        windows = store.window(clip, t - 1), store.window(clip, t)
        return step_between_windows(step, *windows, self._size)
