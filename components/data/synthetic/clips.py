"""What all generated datasets share: clips of equal length, whose frames are drawn on demand."""

from typing import Any, ClassVar, NamedTuple

import numpy as np

from components.data.synthetic.arguments import check_choices, check_minima
from registry.data.map_style import MapStyleDataset
from registry.image_size import ImageSize, as_pair
from registry.type_aliases import Array

SPLITS = ("train", "test", "prior")  # the position is part of every seed


class SceneFrame(NamedTuple):
    """A frame of N subjects with J keypoints. Each subject keeps its index during a clip.

    Attributes:
        image: (H, W, 3) uint8 RGB.
        identities: (H, W) uint8, 1 + the index of the subject that a pixel shows, or 0.
        xy: (N, J, 2) float32 in pixels, whose centres are at integers; also of hidden points.
        visible: (N, J) bool; false outside the image, and where something covers the point.
    """

    image: Array
    identities: Array
    xy: Array
    visible: Array


class GeneratedClips(MapStyleDataset):
    """Base of a dataset whose item ``clip * frames_per_clip + t`` is frame ``t`` of a clip.

    A subclass sets ``_name``, its registered name for messages, and defines `image`.

    Raises:
        ValueError: the split is unknown, or a number is too small.
    """

    _name: ClassVar[str]
    _min_frames: ClassVar[int] = 1

    def __init__(
        self, split: str, image_size: ImageSize, clips: int, frames_per_clip: int, seed: int
    ) -> None:
        check_choices(self._name, split=(split, SPLITS))
        check_minima(
            self._name,
            image_size=(min(as_pair(image_size)), 16),
            clips=(clips, 1),
            frames_per_clip=(frames_per_clip, self._min_frames),
            seed=(seed, 0),
        )
        self.split, self.image_size, self.seed = split, image_size, seed
        self.clips, self.frames_per_clip = clips, frames_per_clip

    def __len__(self) -> int:
        return self.clips * self.frames_per_clip

    def clip_ranges(self) -> list[tuple[str, range]]:
        """Return the name of each clip and the indices of its frames, for `image`."""
        length = self.frames_per_clip
        return [
            (f"{self.split}/{clip:05d}", range(clip * length, (clip + 1) * length))
            for clip in range(self.clips)
        ]

    def image(self, index: int) -> Array:
        """Return frame `index` (H, H, 3)."""
        raise NotImplementedError

    def size(self, index: int) -> Array:
        """Return width and height (2,) float32 of a frame, which is drawn at this size."""
        return np.array(as_pair(self.image_size)[::-1], np.float32)

    def _locate(self, index: int) -> tuple[int, int]:
        if not 0 <= index < len(self):
            raise IndexError(f"{self._name}: no frame {index}; the dataset has {len(self)}.")
        return divmod(int(index), self.frames_per_clip)

    def _sample(
        self, index: int, rng: np.random.Generator, frame: SceneFrame, xy: Array, visible: Array
    ) -> dict[str, Any]:
        """Return the sample of a rendered frame's first subject; any other frame is the source."""
        (clip, t), source = self._locate(index), frame.image
        if (length := self.frames_per_clip) > 1:
            source = self.image(clip * length + (t + int(rng.integers(1, length))) % length)
        return {
            "target": frame.image,
            "source": source,
            "keypoints": xy,
            "visible": visible.astype(np.float32),
            "mask": (frame.identities == 1).astype(np.uint8),
            "size": self.size(index),
            "name": f"{self.split}/{clip:05d}/{t:03d}",
        }
