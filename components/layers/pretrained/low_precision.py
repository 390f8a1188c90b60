"""Copies of frozen backbones that compute in int8 or bfloat16."""

from collections.abc import Sequence
from functools import partial
from statistics import median
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.conv import TrainedPointwiseConv
from registry.runtime.int8 import Int8Conv, Int8Linear
from registry.runtime.precision import BFLOAT16, MAX_FEATURE_ERROR, replace_modules, with_forward
from registry.runtime.progress import write_line

MIN_INPUTS = 256  # summed for one output; with fewer, quantizing takes the time that it saves
MIN_CONV_CHANNELS = 32  # keeps the layer on the pixels exact
GRID_SIDES = (4, 11, 37)  # of the patterns that are added, from coarse to fine
GRID_WEIGHTS = (0.6, 0.25, 0.15)
TINT = 0.2  # the share of colour; many networks have seen only grey images
MIN_RANGE = 1e-6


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
        isinstance(layer, nn.Conv2d)
        and type(layer) in (nn.Conv2d, TrainedPointwiseConv)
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
        return layer(x)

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


def make_probe_image(size: Sequence[int]) -> Tensor:
    """Return an image (1, 3, H, W) in [0, 1] with edges at several scales, on the CPU."""
    generator = torch.Generator().manual_seed(0)
    patterns = []
    for side, weight in zip(GRID_SIDES, GRID_WEIGHTS):
        cells = torch.rand(1, 3, side, side, generator=generator, device="cpu").float()
        cells = cells[:, :1].lerp(cells, TINT)
        patterns.append(weight * F.interpolate(cells, tuple(size)))
    return torch.stack(patterns).sum(dim=0)


def relative_error(found: Tensor, expected: Tensor) -> float:
    """Return the root mean square of the difference, in standard deviations of ``expected``."""
    return float((found - expected).square().mean().sqrt() / expected.std())


def is_plain_block(module: Any) -> bool:
    """Return whether a module has the layers that :func:`quantize_block` expects."""
    from timm.layers.attention import Attention
    from timm.layers.layer_scale import LayerScale
    from timm.layers.mlp import Mlp
    from timm.layers.norm import LayerNorm
    from timm.models.vision_transformer import Block

    if type(module) is not Block:
        return False
    norms = (module.norm1, module.norm2)
    return (
        type(module.attn) is Attention
        and getattr(module.attn, "gate", None) is None  # it would read the rescaled channels
        and type(module.mlp) is Mlp
        and all(type(norm) in (LayerNorm, nn.LayerNorm) and norm.bias is not None for norm in norms)
        and all(type(scale) in (LayerScale, nn.Identity) for scale in (module.ls1, module.ls2))
    )


def quantize_block(block: Any, input_ranges: dict[nn.Module, Tensor]) -> nn.Module:
    """Return a copy of a plain block, for inference without gradients.

    Args:
        block: is not changed.
        input_ranges: for each linear layer, the largest magnitudes (C,) of its input on one image.
    """
    attention, mlp = block.attn, block.mlp
    forwards = {
        **_after_norm(block.norm1, attention.qkv, input_ranges[attention.qkv]),
        **_before_scale(attention.proj, block.ls1),
        **_after_norm(block.norm2, mlp.fc1, input_ranges[mlp.fc1]),
        **_before_scale(mlp.fc2, block.ls2),
    }
    if type(mlp.act) is nn.GELU:
        forwards[mlp.act] = partial(torch.ops.aten.gelu_.default, approximate=mlp.act.approximate)
    copies = {layer: with_forward(layer, forward) for layer, forward in forwards.items()}
    return replace_modules(block, copies.get)


def _after_norm(norm: nn.LayerNorm, layer: nn.Linear, ranges: Tensor) -> dict[nn.Module, Any]:
    """Return the forward passes of a norm and of its layer, which then rounds less.

    A few channels are far larger than the rest. Half of that spread is moved into the weights, as
    in SmoothQuant (Xiao et al., 2023).
    """
    weight_ranges = layer.weight.norm(dim=0)
    divisor = (ranges.clamp_min(MIN_RANGE) / weight_ranges.clamp_min(MIN_RANGE)).sqrt()
    normalize = partial(
        F.layer_norm,
        normalized_shape=norm.normalized_shape,
        weight=norm.weight / divisor,
        bias=norm.bias / divisor,
        eps=norm.eps,
    )
    return {norm: normalize, layer: Int8Linear(layer.weight * divisor, layer.bias, inplace=True)}


def _before_scale(layer: nn.Linear, scale: Any) -> dict[nn.Module, Any]:
    """Return the forward pass of a layer that also does the work of its ``LayerScale``."""
    gamma = getattr(scale, "gamma", layer.weight.new_ones(layer.out_features))
    bias = None if layer.bias is None else gamma * layer.bias
    linear = Int8Linear(gamma[:, None] * layer.weight, bias, inplace=True)
    return {layer: linear, scale: lambda x: x}
