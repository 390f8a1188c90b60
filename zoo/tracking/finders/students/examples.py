"""The training examples of a student: frames with the teacher's mask and points."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import cv2
import numpy as np

from components.data.media.grayscale import expand_gray
from components.data.motion.windows import mask_box, move_window
from registry.io.atomic import atomic_write
from registry.subjects import Box
from registry.type_aliases import Array

MAX_SUBJECT_LENGTH = 192  # pixels; a student sees no more detail
MAX_FRAME_SIZE = 1280  # pixels of the longer side
JPEG_OPTIONS = (cv2.IMWRITE_JPEG_QUALITY, 95)
WHITE = 255


@dataclass(frozen=True, slots=True)
class Example:
    """A downscaled, compressed frame; or its stored crop, if the frame is unavailable.

    Attributes:
        jpeg, png: the encoded image and the encoded mask, as uint8 arrays.
        box: the mask's bounding box, in pixels of the image.
        points: (K, 3), x and y in these pixels and a weight from 0 to 1; NaN where unknown.
        share: the subject's length divided by the image's longer side, if the image is a whole
            frame with no other subject; otherwise 0. Only such frames provide negative examples.
        rivals: the boxes of distractors, which might be mistaken for the subject.
    """

    jpeg: Array
    png: Array
    box: Box
    points: Array
    share: float
    rivals: Sequence[Box] = ()

    def measure_slenderness(self) -> float:
        """Return the subject's length over the square root of its area."""
        area = cv2.sumElems(self.decode_mask())[0] / WHITE
        return float(max(self.box[2:]) / np.sqrt(area))

    def decode(self) -> Array:
        """Return the image (h, w, 4) uint8: RGB, and the mask from 0 to 255."""
        image = cv2.cvtColor(
            np.asarray(cv2.imdecode(self.jpeg, cv2.IMREAD_COLOR)), cv2.COLOR_RGB2RGBA
        )
        image[..., 3] = self.decode_mask()
        return np.asarray(image)

    def decode_mask(self) -> Array:
        """Return the mask (h, w) uint8, from 0 to 255."""
        return np.asarray(cv2.imdecode(self.png, cv2.IMREAD_GRAYSCALE))


def make_example(
    frame: Array,
    mask: Array,
    window: Sequence[float],
    points: Array | None = None,
    shows_all: bool = True,
    rivals: Sequence[Box] = (),
) -> Example | None:
    """Return the example of a frame; None if its mask is empty.

    Args:
        frame: (H, W, 3) uint8 RGB, or (H, W).
        mask: (h, w), from 0 to 1.
        window: the box of the frame over which the mask is stretched.
        points: (K, 3) as in `Example`, in pixels of the frame. By default, the mask's centroid.
        shows_all: whether ``frame`` is a whole frame with no other subject.
        rivals: as in `Example`, in pixels of the frame.
    """
    if (box := mask_box(mask >= 0.5, window)) is None:
        return None
    size = np.array(frame.shape[1::-1])
    scale = min(MAX_SUBJECT_LENGTH / max(box[2:]), MAX_FRAME_SIZE / size.max(), 1.0)
    new_size = np.rint(scale * size).clip(1).astype(int).tolist()
    image = cv2.resize(expand_gray(frame), new_size, interpolation=cv2.INTER_AREA)
    shares = move_window(mask, window, (0, 0, *size), new_size)
    if (box := mask_box(shares >= 0.5, (0, 0, *new_size))) is None:
        return None
    if points is None:
        centroid = np.argwhere(shares >= 0.5).mean(axis=0)[::-1]
        points = np.array([[*centroid, 1]])
    else:
        xy = (points[:, :2] + 0.5) * new_size / size - 0.5
        points = np.column_stack((xy, points[:, 2]))
    jpeg = cv2.imencode(".jpg", image, JPEG_OPTIONS)[1]
    png = cv2.imencode(".png", np.rint(WHITE * shares).astype(np.uint8))[1]
    share = max(box[2:]) / max(new_size) if shows_all else 0.0
    scaled = (scale * np.array(rivals)).tolist()
    return Example(jpeg, png, box, points.astype(np.float32), share, scaled)


def save_examples(file: Path, examples: Sequence[Example]) -> None:
    """Write examples to an ``.npz`` file, atomically."""
    arrays: dict[str, Any] = {
        "boxes": np.array([each.box for each in examples]),
        "points": np.array([each.points for each in examples]),
        "shares": np.array([each.share for each in examples]),
    }
    for index, example in enumerate(examples):
        arrays |= {f"jpeg_{index}": example.jpeg, f"png_{index}": example.png}
        if example.rivals:
            arrays[f"rivals_{index}"] = np.array(example.rivals)
    with atomic_write(file) as temporary, temporary.open("wb") as stream:
        np.savez(stream, **arrays)


def load_examples(file: Path) -> list[Example]:
    """Read what `save_examples` has written.

    Raises:
        OSError: the file is missing.
    """
    with np.load(file) as arrays:
        rows = zip(arrays["boxes"].tolist(), arrays["points"], arrays["shares"].tolist())
        examples = []
        for index, (box, points, share) in enumerate(rows):
            jpeg, png = arrays[f"jpeg_{index}"], arrays[f"png_{index}"]
            rivals = np.asarray(arrays.get(f"rivals_{index}", ())).tolist()
            examples.append(Example(jpeg, png, tuple(box), points, share, rivals))
        return examples
