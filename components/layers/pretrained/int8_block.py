"""A block of timm's vision transformers in int8, with few passes over its activations."""

from __future__ import annotations

from functools import partial
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from registry.runtime.int8 import Int8Linear
from registry.runtime.precision import replace_modules, with_forward

MIN_RANGE = 1e-6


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
    converted: nn.Module = replace_modules(block, copies.get)
    return converted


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
