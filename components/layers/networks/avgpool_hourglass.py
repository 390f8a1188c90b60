"""Convolution blocks and the hourglass that FOMM, Monkey-Net and TPSM share.

TPSM has instance norm with trained scales and shifts (``norm="instance"``) in place of batch norm.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Any, Literal

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.conv import Conv2d, UpsampledConv
from components.layers.instance_norm import InstanceNorm
from components.ops.backend.memory_format import match_memory_format
from registry.ports import Sizes

Norm = Literal["batch", "instance"]
MIN_INPUT_SIDE = 32


def make_norm(norm: Norm, channels: int) -> nn.Module:
    """Return batch norm, or instance norm with parameters and without running statistics."""
    return nn.BatchNorm2d(channels) if norm == "batch" else InstanceNorm(channels, affine=True)


def fit_hourglass(sizes: Sizes) -> dict[str, Any]:
    """Return the ``stride`` and ``depth`` with which a new part's hourglass suits the images."""
    if not sizes.is_new:
        return {}
    stride = min(sizes.arguments.get("stride", 1), max(min(sizes.image_size) // MIN_INPUT_SIDE, 1))
    stride = 2 ** (stride.bit_length() - 1)
    depth = sizes.arguments["depth"]
    while depth > 1 and any(side % (2 * stride * 2**depth) for side in sizes.image_size):
        depth -= 1  # at least 2 x 2 pixels must remain for the normalisation
    return {"stride": stride, "depth": depth}


class Down(nn.Module):
    """Convolution 3x3, batch norm, ReLU, average pooling by 2.

    Shapes:
        (B, inputs, H, W) -> (B, outputs, H / 2, W / 2)
    Source: fomm sec B; monkeynet sec 3; tpsm sec 3
    """

    def __init__(self, inputs: int, outputs: int, norm: Norm = "batch") -> None:
        super().__init__()
        self.conv = Conv2d(inputs, outputs, 3, padding=1)
        self.norm = make_norm(norm, outputs)

    def forward(self, x: Tensor) -> Tensor:
        """Return the pooled features."""
        return F.avg_pool2d(F.relu_(self.norm(self.conv(x))), 2)


class Up(nn.Module):
    """Nearest-neighbour upsampling by 2, convolution 3x3, batch norm, ReLU.

    Shapes:
        (B, inputs, H, W) -> (B, outputs, 2 H, 2 W)
    Source: fomm sec B; monkeynet sec 3; tpsm sec 3
    """

    def __init__(self, inputs: int, outputs: int, norm: Norm = "batch") -> None:
        super().__init__()
        self.conv = UpsampledConv(inputs, outputs)
        self.norm = make_norm(norm, outputs)

    def forward(self, x: Tensor) -> Tensor:
        """Return the upsampled features."""
        return F.relu_(self.norm(self.conv(x)))


class Residual(nn.Module):
    """Twice (batch norm, ReLU, convolution 3x3), plus its input.

    Shapes:
        (B, C, H, W) -> (B, C, H, W)
    Source: fomm sec B; monkeynet sec 3; tpsm sec 3
    """

    def __init__(self, channels: int, norm: Norm = "batch") -> None:
        super().__init__()
        self.conv1 = Conv2d(channels, channels, 3, padding=1)
        self.conv2 = Conv2d(channels, channels, 3, padding=1)
        self.norm1, self.norm2 = make_norm(norm, channels), make_norm(norm, channels)

    def forward(self, x: Tensor) -> Tensor:
        """Return the block's output."""
        if self.conv1.weight.element_size() < x.element_size():  # autocast leaves out batch norm
            x = x.to(self.conv1.weight.dtype)
        out = self.conv1(F.relu_(self.norm1(x)))
        return x + self.conv2(F.relu_(self.norm2(out)))


class AvgpoolHourglass(nn.Module):
    """Levels of Down, then of Up, each concatenated with the skip connection of its size.

    Args:
        inputs: channels of the input, which is also the last skip connection.
        width: block expansion; level i has width * 2^(i + 1) channels, at most ``max_width``.
        max_width: maximum channels of a level.
        depth: number of levels; the side of a square input must be a multiple of 2^depth.
            ``forward`` pads an oblong one.
        extra: channels that the caller adds to every skip between ``down`` and ``up``.
        norm: of every block.

    Attributes:
        channels: channels of the output.
        level_channels: channels of what ``levels`` returns, smallest map first.

    Shapes:
        (B, inputs, H, W) -> (B, width + inputs, H, W)
    Source: fomm sec B; monkeynet sec 3; tpsm sec 3
    """

    def __init__(
        self,
        *,
        inputs: int,
        width: int,
        max_width: int,
        depth: int,
        extra: int = 0,
        norm: Norm = "batch",
    ) -> None:
        super().__init__()
        widths = [inputs, *(min(max_width, width * 2 ** (i + 1)) for i in range(depth))]
        up_widths = [min(max_width, width * 2**i) for i in range(depth)]  # outputs of each Up
        self.downs = nn.ModuleList(Down(a, b, norm) for a, b in pairwise(widths))
        self.ups = nn.ModuleList(
            Up(widths[i + 1] * (1 if i == depth - 1 else 2) + extra, up_widths[i], norm)
            for i in reversed(range(depth))
        )
        self.level_channels = [up_widths[i] + widths[i] + extra for i in reversed(range(depth))]
        self.channels = self.level_channels[-1]

    def forward(self, x: Tensor) -> Tensor:
        """Return the output features."""
        height, width = map(int, x.shape[-2:])
        step = 2 ** len(self.downs)
        # The usual oblongs, such as 256 x 192, have only one side that can be halved so often.
        padding = (0, -width % step, 0, -height % step)
        if height != width and min(height, width) >= step and any(padding):
            return self.up(self.down(F.pad(x, padding)))[..., :height, :width]
        return self.up(self.down(x))

    def down(self, x: Tensor) -> list[Tensor]:
        """Return the input and the features of every level, largest first.

        Raises:
            ValueError: the sides are not multiples of 2^depth.
        """
        step = 2 ** len(self.downs)
        if any(side % step for side in x.shape[-2:]):
            raise ValueError(
                f"an hourglass of depth {len(self.downs)} needs maps whose sides are multiples of "
                f"{step}, got {tuple(x.shape[-2:])}. Change image_size, stride or depth."
            )
        skips = [match_memory_format(x, next(self.parameters()))]
        for down in self.downs:
            skips.append(down(skips[-1]))
        return skips

    def up(self, skips: Sequence[Tensor]) -> Tensor:
        """Return the output features, given the result of :meth:`down` plus any extra channels."""
        return self.levels(skips)[-1]

    def levels(self, skips: Sequence[Tensor]) -> list[Tensor]:
        """Return the output features of every level, smallest map first; the last is ``up``'s."""
        *skips, x = skips
        outputs = []
        for up, skip in zip(self.ups, reversed(skips)):
            x = up(x)
            x = torch.cat((x, match_memory_format(skip, x)), dim=1)
            outputs.append(x)
        return outputs
