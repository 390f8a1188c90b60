"""Let a loaded model and its drawing methods take the pictures that ``zoo.predict`` takes."""

from collections.abc import Iterator
from typing import Any

import numpy as np
import torch
from torch import Tensor

from components.data.media.float_range import check_float_range
from components.data.media.image_stack import (
    ImageStack,
    is_path,
    list_given_images,
    move_channels_last,
)
from components.ops.backend.tracing import is_traced

# A method -> the number of axes of each of its first arguments, which are pictures.
PICTURE_AXES = {
    **dict.fromkeys(("find_subject", "compose", "edit", "animate", "renderer"), (4,)),
    "reconstruct": (4, 4),
    "animator": (3, 3),
    "transfer": (3, 4, 3),
    "forecast": (5,),
}


def to_floats(model: Any, images: Any, num_axes: int) -> Tensor:
    """Return pictures as floats (..., 3, H, W) in [0, 1] with so many axes, for a loaded model.

    A tensor keeps its shape. Anything else is fitted to the model's size, unless the model draws
    at the size of its pictures.

    Raises:
        TypeError, ValueError: they are no pictures, or floats beyond [0, 1].
    """
    if isinstance(images, Tensor) and images.dtype != torch.uint8:
        _check_values(images)
        return images
    if not isinstance(images, Tensor):
        images = _stack(model, images, num_axes)
    parameter = next(model.parameters())
    floats: Tensor = (images.to(parameter.device) / 255).to(parameter.dtype)
    return floats


def iter_batches(model: Any, images: Any) -> Iterator[Tensor]:
    """Yield the pictures that ``zoo.predict`` sees in a source, as floats (B, 3, H, W) in [0, 1].

    A batch of that shape stays one, and anything else comes picture by picture, each at its own
    size. Tensors keep their gradients.

    Raises:
        TypeError, ValueError, OSError: ``zoo.predict`` refuses the source.
    """
    if isinstance(images, Tensor) and model.preprocess is None:  # a user's own kind of input
        yield to_floats(model, images, 4)
        return
    if _is_batch(images):
        floats = to_floats(model, images, 4).expand(-1, 3, -1, -1)
        yield _with_gradient(floats.clamp(0, 1), floats)
        return
    items = [images] if is_path(images) else list_given_images(images)
    stack = ImageStack(items)
    background = model.preprocess and model.preprocess.background_colour
    for t, item in enumerate(items):
        picture = to_floats(model, torch.from_numpy(stack.read(t, background)), 3)
        if isinstance(item, Tensor) and item.requires_grad:
            colours = move_channels_last(item).reshape(*picture.shape[:2], -1)[..., :3]
            picture = _with_gradient(picture, colours.to(picture))
        yield picture.movedim(-1, 0)[None]


def _is_batch(images: Any) -> bool:
    """Return whether it is a tensor (B, 3 or 1, H, W) of floats or uint8, and not empty."""
    if not isinstance(images, Tensor) or images.ndim != 4 or images.shape[1] not in (1, 3):
        return False
    return images.numel() > 0 and (images.is_floating_point() or images.dtype == torch.uint8)


def _with_gradient(values: Tensor, source: Tensor) -> Tensor:
    """Return values with the gradient of their source, which clipping and rounding would lose."""
    return values.detach() + (source - source.detach())


def _check_values(images: Tensor) -> None:
    """Refuse the floats that ``zoo.predict`` does; a graph that is traced has none to check."""
    if not is_traced() and not images.is_meta and images.numel():
        # under vmap, those of the whole batch
        check_float_range(torch.func.debug_unwrap(images).detach())


def _stack(model: Any, images: Any, num_axes: int) -> Tensor:
    stack = ImageStack([images] if is_path(images) else images)
    background = model.preprocess and model.preprocess.background_colour
    arrays = [stack.read(t, background) for t in range(len(stack))]
    if model.preprocess is not None and getattr(model, "working_size", None) is None:
        arrays = [model.preprocess.fitted(array)[0] for array in arrays]
    if len({array.shape for array in arrays}) > 1:
        raise ValueError("the pictures of a batch differ in size. Give them one at a time.")
    batch = torch.from_numpy(np.stack(arrays)).movedim(-1, 1)
    if num_axes == 3 and len(batch) > 1:
        raise ValueError(f"this takes one picture, not {len(batch)}.")
    return {3: batch[0], 4: batch, 5: batch[None]}[num_axes]
