"""Copies of frozen backbones that compute in int8 or bfloat16."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.image.probe_image import make_probe_image, relative_error
from registry.runtime.int8 import Int8Conv, Int8Linear
from registry.runtime.precision import BFLOAT16, replace_modules, with_forward
from registry.runtime.progress import write_line

MIN_INPUTS = 256  # summed for one output; with fewer, quantizing takes the time that it saves
MIN_CONV_CHANNELS = 32  # keeps the layer on the pixels exact
MAX_FEATURE_ERROR = 0.15  # relative; DINOv2-small has about 0.08


@torch.no_grad()
def convert_backbone(backbone: nn.Module, precision: str, size: Sequence[int]) -> nn.Module | None:
    """Return a copy that computes in a lower precision; its maps are still float32.

    Args:
        backbone: from ``load_backbone``, in evaluation mode.
        precision: ``int8`` or ``bfloat16``.
        size: height and width of an image that it takes.

    Returns:
        None if its layers are too narrow to gain, or if int8 changes its features too much.
    """
    if not any(map(_is_wide, backbone.modules())):
        return None
    if precision == BFLOAT16:
        cast = replace_modules(backbone, _cast_layer)
        return with_forward(backbone, lambda images: _run_in_bfloat16(cast, images))
    quantized = replace_modules(backbone, _quantize_layer)
    image = 4 * make_probe_image(size) - 2  # the range of normalised images
    error = max(map(relative_error, quantized(image), backbone(image)))
    if not error <= MAX_FEATURE_ERROR:
        write_line(f"a backbone stays in float32, since int8 changes its features by {error:.0%}.")
        return None
    return with_forward(backbone, lambda images: _run_each(quantized, images))


def _is_wide(layer: nn.Module) -> bool:
    # A subclass may compute something else, such as standardised weights.
    if type(layer) is nn.Linear:
        return layer.in_features >= MIN_INPUTS
    return (
        type(layer) is nn.Conv2d
        and (layer.groups, layer.padding_mode) == (1, "zeros")
        and not isinstance(layer.padding, str)
        and layer.in_channels >= MIN_CONV_CHANNELS
        and layer.weight[0].numel() >= MIN_INPUTS
    )


def _cast_layer(layer: nn.Module) -> nn.Module | None:
    """Cast a weight once; autocast would do so in every call, which only a GPU does quickly."""
    if type(layer) is not nn.Linear or not layer.weight.is_cpu:
        return None
    return with_forward(layer, partial(F.linear, weight=layer.weight.bfloat16(), bias=layer.bias))


def _quantize_layer(layer: nn.Module) -> nn.Module | None:
    if not _is_wide(layer):
        return None
    if isinstance(layer, nn.Linear):
        return with_forward(layer, Int8Linear(layer))
    assert isinstance(layer, nn.Conv2d)
    return with_forward(layer, Int8Conv(layer.weight, layer.bias, layer).of_floats)


@torch.no_grad()
def _run_each(backbone: nn.Module, images: Tensor) -> list[Tensor]:
    """Run image by image, so that none depends on its batch, and the maps stay in the cache."""
    with torch.autocast("cpu", enabled=False):
        by_image = [backbone(image) for image in images.float().split(1)]
    return [torch.cat(maps) for maps in zip(*by_image)]


def _run_in_bfloat16(backbone: nn.Module, images: Tensor) -> list[Tensor]:
    with torch.autocast(images.device.type, torch.bfloat16):
        return [maps.float() for maps in backbone(images)]
