"""Copies of frozen backbones that compute in int8 or bfloat16."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from statistics import median
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.pretrained.int8_block import is_plain_block, quantize_block
from components.ops.image.probe_image import make_probe_image, relative_error
from registry.runtime.int8 import Int8Conv, Int8Linear
from registry.runtime.precision import BFLOAT16, MAX_FEATURE_ERROR, replace_modules, with_forward
from registry.runtime.progress import write_line

MIN_INPUTS = 256  # summed for one output; with fewer, quantizing takes the time that it saves
MIN_CONV_CHANNELS = 32  # keeps the layer on the pixels exact


class LastConversion:
    """Keeps the result of :func:`convert_backbone` for as long as its arguments do not change."""

    def __init__(self) -> None:
        self._key: Any = None
        self._converted: nn.Module | None = None
        self._size: Sequence[int] = ()

    def __reduce__(self) -> tuple[Any, ...]:
        return LastConversion, ()  # packed weights can be neither pickled nor copied

    def __call__(
        self, backbone: nn.Module, precision: str, size: Sequence[int]
    ) -> nn.Module | None:
        tensors = backbone.state_dict().values()
        key = None
        if not any(tensor.is_inference() for tensor in tensors):  # these do not count their changes
            key = (precision, tuple(size), [(each.data_ptr(), each._version) for each in tensors])
        converted = self._converted
        if key is None or key != self._key:
            converted = convert_backbone(backbone, precision, size)
            self._converted, self._size, self._key = converted, size, key
        return converted

    @torch.no_grad()
    def measure_error(self, backbone: nn.Module, images: Sequence[Tensor]) -> float:
        """Return the median change that the last copy makes to the features of some images.

        The images (1, 3, H, W) are normalised. Of each, the layer that changes most counts.
        """
        if self._converted is None:
            return 0.0
        errors = []
        for image in images:
            resized = F.interpolate(image, tuple(self._size), mode="bilinear", antialias=True)
            errors.append(max(map(relative_error, self._converted(resized), backbone(resized))))
        return median(errors)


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
    image = 4 * make_probe_image(size) - 2  # the range of normalised images
    expected, input_ranges = _observe(backbone, image)
    quantized = replace_modules(backbone, partial(_quantize_layer, input_ranges))
    error = max(map(relative_error, quantized(image), expected))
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


def _observe(backbone: nn.Module, image: Tensor) -> tuple[list[Tensor], dict[nn.Module, Tensor]]:
    """Return the maps of an image, and the largest magnitudes (C,) that each linear layer got."""
    ranges: dict[nn.Module, Tensor] = {}

    def record(layer: nn.Module, x: Tensor) -> Tensor:
        ranges[layer] = x.reshape(-1, x.shape[-1]).abs().amax(dim=0)
        output: Tensor = layer(x)
        return output

    def watch(layer: nn.Module) -> nn.Module | None:
        return with_forward(layer, partial(record, layer)) if type(layer) is nn.Linear else None

    return replace_modules(backbone, watch)(image), ranges


def _quantize_layer(input_ranges: dict[nn.Module, Tensor], layer: Any) -> nn.Module | None:
    if is_plain_block(layer) and _is_wide(layer.attn.qkv) and layer.attn.qkv in input_ranges:
        return quantize_block(layer, input_ranges)
    if not _is_wide(layer):
        return None
    if isinstance(layer, nn.Linear):
        return with_forward(layer, Int8Linear(layer.weight, layer.bias))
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
