"""Draw each of some pictures in the pose of every other."""

import warnings
from collections.abc import Sequence
from itertools import product
from pathlib import Path

import numpy as np

from components.data.media.frame_iterators import list_images
from components.data.media.limits import MAX_IMAGE_PIXELS
from components.data.media.recording import Recording
from components.visualization.images import write_png
from registry.errors import ConfigError
from registry.findings import KeypointZooWarning, warn, with_origin
from registry.io.folders import PICTURE, claim_file
from registry.limits import MAX_SWAPPED_PICTURES
from registry.runtime.progress import track_progress
from zoo.rendering.display_aspect import Image
from zoo.rendering.edit_pose import Editor


def swap(
    ref: str | Path,
    images: Sequence[str | Path],
    out: str | Path,
    *,
    box: Sequence[int] | None = None,
    crop: bool | None = None,
    subject: str | None = None,
) -> int:
    """Write a PNG grid in which each image is rendered in the pose of every other.

    The first row shows the poses, the first column the appearances. A rendering has the aspect
    ratio of its appearance, and is centred on white if the images differ in shape. A model with a
    ``working_size`` renders each image at its own size.

    Args:
        ref, images, box, crop, subject: see :class:`Editor`.
        out: the file.

    Returns:
        The number of images.

    Raises:
        ConfigError: there are too many images, or the grid would have too many pixels.

    Source: factorized fig 5; keypointgan fig 11
    """
    with claim_file(Path(out), PICTURE, inputs=images):
        _check_count(
            sum(
                Recording(Path(path), list_images(Path(path)) or None).expected_length
                for path in images
            )
        )
        editor = Editor(ref, images, box, crop=crop, subject=subject)
        _check_count(len(editor.frames))  # a video's header may understate its length
        write_png(Path(out), _draw_grid(editor), synthetic=True)
    return len(editor.frames)


def _check_count(count: int) -> None:
    if count > MAX_SWAPPED_PICTURES:
        raise ConfigError(
            f"swap draws every pair, and {count:,} exceeds its limit of {MAX_SWAPPED_PICTURES} "
            "pictures. Give fewer, or draw one picture in the poses of a clip with `keypoint-zoo "
            "animate --absolute`."
        )


def _measure_cell(editor: Editor, scale: int) -> tuple[int, int]:
    """Return the width and height that hold each picture; refuse a grid of too many pixels."""
    width, height, count = 0, 0, len(editor.frames)
    for number in range(count):
        size = editor.canvas(number).size
        width, height = max(width, scale * size[0]), max(height, scale * size[1])
        if (count + 1) ** 2 * width * height > MAX_IMAGE_PIXELS:
            raise ConfigError(
                f"the grid of {count} pictures of {width} x {height} exceeds the limit of "
                f"{MAX_IMAGE_PIXELS:,} pixels. Give fewer pictures, or smaller ones."
            )
    return width, height


def _draw_grid(editor: Editor) -> Image:
    count, scale = len(editor.frames), editor.canvas(0).magnification
    width, height = _measure_cell(editor, scale)
    grid = np.full(((count + 1) * height, (count + 1) * width, 3), 255, np.uint8)

    def put(image: Image, row: int, column: int) -> None:
        image = image.repeat(scale, 0).repeat(scale, 1)
        rows, columns = image.shape[:2]
        top, left = row * height + (height - rows) // 2, column * width + (width - columns) // 2
        grid[top : top + rows, left : left + columns] = image

    for number in range(count):
        put(original := editor.original(number), 0, number + 1)
        put(original, number + 1, 0)
    pairs = product(range(count), repeat=2)
    for appearance, pose in track_progress(pairs, count**2, "drawing", "pairs"):
        put(_draw_pair(editor, appearance, pose), appearance + 1, pose + 1)
    return grid


def _draw_pair(editor: Editor, appearance: int, pose: int) -> Image:
    """Return one frame in the pose of another; the model's warnings name both inputs."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", KeypointZooWarning)
        image = editor.draw(pose, appearance=appearance)
    pair = f"'{editor.origins[appearance][0]}' in the pose of '{editor.origins[pose][0]}'"
    for each in caught:
        if isinstance(each.message, KeypointZooWarning):
            finding = with_origin(each.message.args[0], pair, "drawing")
            warn(finding, stacklevel=4, category=each.category)
        else:
            warnings.warn_explicit(each.message, each.category, each.filename, each.lineno)
    return image
