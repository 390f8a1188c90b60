"""Let the drawing methods of a loaded model take the pictures that ``zoo.predict`` takes."""

from typing import Any

import numpy as np
import torch
from torch import Tensor

from components.data.media.image_stack import ImageStack, is_path

MAX_FLOAT = 2.0  # a picture in [0, 1] may overshoot, but not as far as one in [0, 255] goes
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
        TypeError, ValueError: they are no pictures, or floats from 0 to 255.
    """
    if isinstance(images, Tensor) and images.dtype != torch.uint8:
        refuse_floats_of_bytes(images)
        return images
    if not isinstance(images, Tensor):
        images = _stack(model, images, num_axes)
    parameter = next(model.parameters())
    floats: Tensor = (images.to(parameter.device) / 255).to(parameter.dtype)
    return floats


def refuse_floats_of_bytes(images: Tensor) -> None:
    """Raise ValueError if floats run up to 255; a graph that is traced has no values to check."""
    is_traced = torch.compiler.is_compiling() or torch.jit.is_tracing()  # type: ignore[attr-defined,no-untyped-call]
    if is_traced or images.is_meta or not images.numel():
        return
    values = torch.func.debug_unwrap(images).detach()  # those of the whole batch, under vmap
    if (high := float(values.amax())) > MAX_FLOAT and float(values.amin()) >= 0:
        raise ValueError(f"images must be floats in [0, 1], not up to {high:.3g}. Divide by 255.")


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
