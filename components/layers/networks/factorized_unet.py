"""The U-Nets of the factorized model: that of its official code, and that of its paper."""

from collections.abc import Sequence

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.blocks import conv_block, conv_norm_relu
from components.layers.conv import Conv2d


class AdditiveUNet(nn.Module):
    """Encoder blocks that halve the map, decoder stages that double it, skips added after a 1x1.

    Args:
        inputs: input channels.
        first: width f of the first block (f, 2f, 4f, 4f); 0 for twice the input channels.
        downs: encoder blocks, each halving the map and, after the first, doubling the channels.
        widths: channels of the decoder stages after the first 1x1, which keeps the deepest width.
        outputs: channels of the last 1x1 convolution.

    Shapes:
        (B, inputs, H, W) -> (B, outputs, H / 2^(downs - len(widths)), ...)
    Source: factorized sec 3
    Differs: as in the official code, it downsamples by stride, joins skips by addition, also at the
        deepest level, and upsamples with corner-aligned bilinear interpolation
    """

    def __init__(
        self, *, inputs: int, first: int, downs: int, widths: Sequence[int], outputs: int
    ) -> None:
        super().__init__()
        stem_width = first or 2 * inputs
        blocks = [
            [
                *conv_norm_relu(inputs, stem_width, norm="instance"),
                *conv_norm_relu(stem_width, 2 * stem_width, norm="instance"),
                *conv_norm_relu(2 * stem_width, 4 * stem_width, stride=2, norm="instance"),
                *conv_norm_relu(4 * stem_width, 4 * stem_width, norm="instance"),
            ]
        ]
        encoder_widths = [4 * stem_width]
        for _ in range(downs - 1):
            channels = encoder_widths[-1]
            down = conv_norm_relu(channels, 2 * channels, stride=2, norm="instance")
            blocks.append([*down, *conv_norm_relu(2 * channels, 2 * channels, norm="instance")])
            encoder_widths.append(2 * channels)
        self.blocks = nn.ModuleList(nn.Sequential(*block) for block in blocks)
        self.features = encoder_widths[0]
        deepest = encoder_widths[-1]
        decoder_widths = [deepest, *widths]
        self.bottom = conv_block(deepest, deepest, kernel=1, norm="instance")
        self.skips = nn.ModuleList(
            Conv2d(size, width, 1)
            for size, width in zip(reversed(encoder_widths), decoder_widths[:-1])
        )
        self.before = nn.ModuleList(
            conv_block(a, b, norm="instance") for a, b in zip(decoder_widths, widths)
        )
        self.after = nn.ModuleList(conv_block(b, b, norm="instance") for b in widths)
        self.head = Conv2d(decoder_widths[-1], outputs, 1)

    def forward(self, image: Tensor) -> tuple[Tensor, Tensor]:
        """Return the output and the first block's features."""
        features = []
        for block in self.blocks:
            image = block(image)
            features.append(image)
        x = self.bottom(features[-1])
        for skip, before, after, feature in zip(
            self.skips, self.before, self.after, reversed(features)
        ):
            x = before(x + F.relu(skip(feature)))
            x = after(F.interpolate(x, scale_factor=2, mode="bilinear", align_corners=True))
        return self.head(x), features[0]


class PlainUNet(nn.Module):
    """Modules of convolution, instance norm, ReLU and max pooling; then the same, upsampled.

    Args:
        inputs: input channels.
        downs: channels of the modules that halve the map.
        widths: channels of the modules that double it; each is concatenated with the features of
            the same size before pooling.
        outputs: channels of the last 1x1 convolution.

    Shapes:
        (B, inputs, H, W) -> (B, outputs, H / 2^(len(downs) - len(widths)), ...)
    Source: factorized sec A
    Differs: none; the text does not specify the kernels (here 3x3), the pooling and upsampling
        (max, bilinear) or the last layer
    """

    def __init__(
        self, *, inputs: int, downs: Sequence[int], widths: Sequence[int], outputs: int
    ) -> None:
        super().__init__()
        self.down, self.up = nn.ModuleList(), nn.ModuleList()
        channels = inputs
        for width in downs:
            self.down.append(conv_block(channels, width, norm="instance"))
            channels = width
        for width, skip in zip(widths, reversed(downs)):
            self.up.append(conv_block(channels, width, norm="instance"))
            channels = width + skip
        self.head = Conv2d(channels, outputs, 1)

    def forward(self, image: Tensor) -> tuple[Tensor, Tensor]:
        """Return the output and the first module's features, before pooling."""
        features = []
        x = image
        for down in self.down:
            features.append(down(x))
            x = F.max_pool2d(features[-1], 2)
        for up, skip in zip(self.up, reversed(features)):
            x = F.interpolate(up(x), scale_factor=2, mode="bilinear")
            x = torch.cat((x, skip), dim=1)
        return self.head(x), features[0]


def factorized_unet(
    inputs: int,
    outputs: int,
    widths: Sequence[int],
    down_widths: Sequence[int] | None,
    stem_width: int,
    downs: int,
) -> AdditiveUNet | PlainUNet:
    """Return the U-Net of the paper's text, or without ``down_widths`` that of its code."""
    if down_widths is not None:
        return PlainUNet(inputs=inputs, downs=down_widths, widths=widths, outputs=outputs)
    return AdditiveUNet(
        inputs=inputs, first=stem_width, downs=downs, widths=widths, outputs=outputs
    )
