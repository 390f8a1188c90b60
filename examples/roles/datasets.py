"""A generated dataset, which needs no files."""

from typing import Any, Literal

import cv2
import numpy as np
from numpy.typing import NDArray

from registry import DATASETS

CLIP_LENGTH = 16
ARM_LENGTH = 0.4  # in normalized coordinates, in which an image is 2 wide


@DATASETS.register_module("datasets/example/arms")
class Arms:
    """Clips of an arm with two joints, each clip with its own colour and background.

    Args:
        split: no two splits share a clip.
        clips: their number.
        image_size: H = W, in pixels.

    Shapes:
        index -> target and source (H, W, 3) uint8 RGB, keypoints (3, 2) float32 in [-1, 1]
    """

    keypoint_names = ("shoulder", "elbow", "hand")
    edges = ((0, 1), (1, 2))
    flip_pairs = ()
    generated = True  # leave this out if the items come from files

    def __init__(
        self, *, split: Literal["train", "test"] = "train", clips: int = 64, image_size: int = 64
    ) -> None:
        rng = np.random.default_rng(("train", "test").index(split))
        self.split = split
        self.image_size = image_size
        self.colours = rng.integers(160, 256, (clips, 3))
        self.backgrounds = rng.integers(0, 128, (clips, 8, 8, 3), dtype=np.uint8)
        self.angles = rng.uniform(0, 2 * np.pi, (clips * CLIP_LENGTH, 2))

    def __len__(self) -> int:
        return len(self.angles)

    def keypoints(self, index: int) -> NDArray[np.float32]:
        """Return the pose (3, 2) of a frame, as x and y in [-1, 1]."""
        angles = self.angles[index]
        bones = ARM_LENGTH * np.column_stack((np.cos(angles), np.sin(angles)))
        return np.vstack(((0, 0), bones.cumsum(axis=0))).astype(np.float32)

    def draw(self, index: int) -> NDArray[np.uint8]:
        """Return a frame (H, W, 3)."""
        clip = index // CLIP_LENGTH
        image = cv2.resize(self.backgrounds[clip], (self.image_size, self.image_size))
        pixels = (self.keypoints(index) + 1) * self.image_size / 2 - 0.5
        colour = self.colours[clip].tolist()
        cv2.polylines(image, [pixels.round().astype(np.int32)], False, colour, thickness=3)
        return image

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return a frame as the target, and a random frame of its clip as the source."""
        clip, frame = divmod(index, CLIP_LENGTH)
        return {
            "name": f"{self.split}_{clip}/{frame}",
            "target": self.draw(index),
            "source": self.draw(clip * CLIP_LENGTH + int(rng.integers(CLIP_LENGTH))),
            "keypoints": self.keypoints(index),
        }
