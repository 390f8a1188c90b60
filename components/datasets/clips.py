"""Clips of consecutive frames from a dataset of frames."""

from collections.abc import Sequence
from typing import Any

import numpy as np

from components.data.landmark_sequences import random_window
from components.data.wrapped_frames import read_extra
from registry.data.map_style import MapStyleDataset
from registry.protocols import ClipDataset
from registry.roles import DATASETS


@DATASETS.register_module("datasets/clips")
class Clips(MapStyleDataset):
    """One window of consecutive frames per clip; clips that are too short are in `skipped_clips`.

    Args:
        frame_dataset: any dataset with `clip_ranges()` (name and frame indices of each clip),
            `image(number)` and `size(number)` (width and height in original pixels), such as
            datasets/puppets or datasets/frames.
        length: frames per window.
        classes: class names, such as actions. Each clip's name must contain exactly one, whose
            index becomes the entry ``label`` of ``Batch.extra``.

    Raises:
        ValueError: no clip is long enough, or a clip's name contains none or several of the
            classes.
    """

    def __init__(
        self, *, frame_dataset: ClipDataset, length: int, classes: Sequence[str] = ()
    ) -> None:
        clips = frame_dataset.clip_ranges()
        self.frame_dataset = frame_dataset
        self.length = length
        self.clips = [(name, frames) for name, frames in clips if len(frames) >= length]
        self.skipped_clips = [name for name, frames in clips if len(frames) < length]
        if not self.clips:
            longest = max((len(frames) for _, frames in clips), default=0)
            raise ValueError(
                f"datasets/clips: no clip has {length} frames; the longest has {longest}. Use a "
                "smaller length= or longer clips."
            )
        self._labels = [_find_class(name, classes) for name, _ in self.clips] if classes else []

    def __len__(self) -> int:
        return len(self.clips)

    def window_extra(self, index: int, start: int) -> dict[str, Any]:
        """Return the ``label`` of clip ``index``, and the extra entries of its frame ``start``."""
        extra: dict[str, Any] = {"label": np.int64(self._labels[index])} if self._labels else {}
        frame = self.clips[index][1][start]
        return read_extra(self.frame_dataset, frame, self.clips[-1][1][-1]) | extra

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return a window of clip `index`; `rng` picks its first frame.

        Shapes: frames (length, H, W, 3) uint8 RGB; size (2,) float32, width and height in
            original pixels; name "<clip>/<number of the first frame>".
        """
        name, frames = self.clips[index]
        window = random_window(len(frames), self.length, rng)
        images = [self.frame_dataset.image(frame) for frame in frames[window]]
        return self.window_extra(index, window.start) | {
            "frames": np.stack(images),
            "size": self.frame_dataset.size(frames[window][0]),
            "name": f"{name}/{window.start:06d}",
        }


def _find_class(name: str, classes: Sequence[str]) -> int:
    found = [word for word in classes if word in name]
    found = [word for word in found if not any(word != other and word in other for other in found)]
    if len(found) != 1:
        raise ValueError(
            f"datasets/clips: the name '{name}' must contain exactly one of the classes "
            f"{', '.join(classes)}. Rename that clip, or exclude it."
        )
    return classes.index(found[0])
