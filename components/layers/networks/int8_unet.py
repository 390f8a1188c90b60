"""A trained light U-Net whose maps stay in eight bits from the image to its last layer.

Its layers are too narrow to quantize their inputs one by one. Batch norm tells the range of each
channel in advance, so no images are needed to calibrate it.
"""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor, nn
from torch.nn.utils import fuse_conv_bn_eval

from registry.runtime.int8 import MAX_ACTIVATION, Int8Conv, to_uint8

HEADROOM = 18.0  # standard deviations above a channel's mean that its range covers
MIN_RANGE = 1e-6
MID_GRAY = 128  # the network's 0, with which it pads
LAYERS_PER_BLOCK = 3  # convolution, batch norm and ReLU


class Int8UNet:
    """The forward pass of a ``LightUNet`` in evaluation mode, for images mapped to [-1, 1].

    Threads may call it at the same time.

    Shapes:
        images (B, 3, H, W) in [0, 1] -> logits, features, and (B,) whether an image's values
        have left their range anywhere, so that its results are wrong
    """

    @torch.no_grad()
    def __init__(self, net: Any) -> None:
        # A skip connection and the maps that are added to it share one step for each channel.
        levels = [net.first, *net.down]
        steps = [_step(level[-2]) for level in levels]
        for index, before in enumerate(net.before):
            steps[index] = steps[index].maximum(_step(before[-2]))
        pixel_step = steps[0].new_full((net.first[0].in_channels,), 2 / MAX_ACTIVATION)
        [self.first] = _convert(net.first, pixel_step, steps[0], MID_GRAY - MAX_ACTIVATION / 2)
        self.down = [_convert(down, steps[i], steps[i + 1]) for i, down in enumerate(net.down)]
        self.up = []
        step = steps.pop()
        for before, after in zip(reversed(net.before), reversed(net.after)):
            skip_step = steps.pop()
            narrow = _convert(before, step, skip_step)
            step = _step(after[-2])
            self.up.append((narrow, _convert(after, skip_step, step)))
        self.feature_step = step[:, None, None]
        self.head = Int8Conv(net.head.weight * self.feature_step, net.head.bias, net.head)

    def __call__(self, images: Tensor) -> tuple[Tensor, Tensor, Tensor]:
        peaks = []

        def apply(convs: list[Int8Conv], maps: Tensor) -> Tensor:
            for conv in convs:
                peaks.append(maps.amax(dim=(1, 2, 3)))
                maps = conv(maps)
            return maps

        pixels = to_uint8(images.float().clamp(0, 1), MAX_ACTIVATION)
        x = self.first(pixels, zero_point=MID_GRAY)
        skips = []
        for down in self.down:
            skips.append(x)
            x = apply(down, x)
        for before, after in self.up:
            x = apply(after, _upsample_and_add(apply(before, x), skips.pop()))
        logits = apply([self.head], x)
        is_clipped = torch.stack(peaks).amax(dim=0) == MAX_ACTIVATION
        return logits, x.float().mul_(self.feature_step), is_clipped


def _step(norm: nn.BatchNorm2d) -> Tensor:
    """Return the value (C,) of one unit of uint8 after a batch norm and its ReLU."""
    return (norm.bias + HEADROOM * norm.weight.abs()).clamp_min(MIN_RANGE) / MAX_ACTIVATION


def _convert(layers: Any, step: Tensor, last_step: Tensor, offset: float = 0.0) -> list[Int8Conv]:
    """Return blocks that take ``step * (x + offset)``, and return units of ``last_step``."""
    convs = []
    for start in range(0, len(layers), LAYERS_PER_BLOCK):
        norm = layers[start + 1]
        fused = fuse_conv_bn_eval(layers[start], norm)
        next_step = last_step if norm is layers[-2] else _step(norm)
        weight = fused.weight * step[:, None, None] / next_step[:, None, None, None]
        bias = fused.bias / next_step + offset * weight.sum(dim=(1, 2, 3))
        convs.append(Int8Conv(weight, bias, fused, relu=True))
        step = next_step
        offset = 0.0
    return convs


def _upsample_and_add(coarse: Tensor, fine: Tensor) -> Tensor:
    """Return maps (B, C, 2 h, 2 w) plus maps (B, C, h, w) in uint8, without wrapping around."""
    pixels = coarse.movedim(1, -1)
    rows = torch.cat((pixels, pixels), dim=-1).flatten(2)[:, :, None]  # (B, h, 1, 2 w C)
    target = fine.movedim(1, -1)
    row_pairs = target.flatten(2).unflatten(1, (-1, 2))  # (B, h, 2, 2 w C)
    total = row_pairs.minimum(MAX_ACTIVATION - rows).add_(rows)
    return total.view(target.shape).movedim(-1, 1)
