"""Draw each of some pictures in the pose of every other."""

import warnings
from collections.abc import Sequence
from contextlib import nullcontext
from itertools import product
from pathlib import Path
from typing import Any

import numpy as np

from components.data.media.frame_iterators import list_images
from components.data.media.image_stack import is_path, list_given_images
from components.data.media.limits import MAX_IMAGE_PIXELS
from components.data.media.recording import Recording
from components.visualization.images import write_png
from registry.advice import public_function
from registry.errors import ConfigError
from registry.findings import KeypointZooWarning, warn, with_origin
from registry.io.folders import PICTURE, claim_file
from registry.limits import MAX_SWAPPED_PICTURES
from registry.runtime.progress import track_progress
from registry.type_aliases import PathLike
from zoo.drawing.clip_files import list_paths
from zoo.drawing.display_aspect import Image
from zoo.drawing.edit_pose import Editor
from zoo.drawing.render import Render
from zoo.models.model import Model
from zoo.tracking.inference.inputs import Source


@public_function
def swap(
    model: Model | PathLike,
    images: Source,
    out: PathLike | None = None,
    *,
    box: Sequence[int] | None = None,
    crop: bool | None = None,
    subject: str | None = None,
    device: str | None = None,
) -> Render:
    """Return a grid in which each picture is drawn in the pose of every other.

    The first row shows the poses, the first column the appearances. Each render has the aspect
    ratio of its appearance picture, and is centred on white if the pictures differ in shape. A
    model with a ``working_size`` renders at the size of each picture.

    Args:
        model, device: as for :func:`zoo.predict`.
        images: the pictures, as :func:`zoo.predict` takes them. A list may also name folders.
        out: a PNG file to which the grid is also written.
        box: (left, top, width, height) in pixels: the part of each picture to work on, for a model
            with a ``working_size``. For a model of heads, it only chooses the head.
        crop: instead of a box, find the subject of each input as ``prepare video`` does. With None,
            a model trained on crops gets crops, unless the input already is a crop.
        subject: as for :func:`zoo.predict`; it implies ``crop``.

    Returns:
        The grid ((N + 1) H, (N + 1) W, 3) of N pictures, with a fourth channel if one of them stays
        transparent. ``about["pictures"]`` is N.

    Raises:
        ZooError, ConfigError: the model does not exist or does not draw, or the grid is too large.
        OSError, ValueError: a picture cannot be read, or shows no subject.

    Source: factorized fig 5; keypointgan fig 9; keypointgan fig 11
    """
    given: Any = [images] if is_path(images) else images
    inputs = list(given if isinstance(given, (list, tuple)) else list_given_images(given))
    claim = None if out is None else claim_file(Path(out), PICTURE, inputs=list_paths(inputs))
    with claim or nullcontext():
        _check_count(sum(map(_count_pictures, inputs)))
        editor = Editor(model, inputs, box, crop=crop, subject=subject, device=device)
        _check_count(len(editor.frames))  # a video's header may understate its length
        grid = _draw_grid(editor)
        if out is not None:
            write_png(Path(out), grid, synthetic=True)
    return Render.of_picture(grid, pictures=len(editor.frames))


def _count_pictures(source: Any) -> int:
    if not is_path(source):
        return 1
    return Recording(Path(source), list_images(Path(source)) or None).expected_length


def _check_count(count: int) -> None:
    if count > MAX_SWAPPED_PICTURES:
        raise ConfigError(
            f"swap draws every pair, and {count:,} exceeds its limit of {MAX_SWAPPED_PICTURES} "
            "pictures. Give fewer, or draw one picture in the poses of a clip with `keypoint-zoo "
            "animate`."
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
    is_transparent = any(editor.canvas(number).opacity is not None for number in range(count))
    grid = np.full(((count + 1) * height, (count + 1) * width, 3 + is_transparent), 255, np.uint8)

    def put(image: Image, row: int, column: int) -> None:
        image = image.repeat(scale, 0).repeat(scale, 1)
        rows, columns = image.shape[:2]
        top, left = row * height + (height - rows) // 2, column * width + (width - columns) // 2
        grid[top : top + rows, left : left + columns, : image.shape[2]] = image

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
    pair = f"{editor.describe(appearance)} in the pose of {editor.describe(pose)}"
    for each in caught:
        if isinstance(each.message, KeypointZooWarning):
            finding = with_origin(each.message.args[0], pair, "drawing")
            warn(finding, stacklevel=4, category=each.category)
        else:
            warnings.warn_explicit(each.message, each.category, each.filename, each.lineno)
    return image
