"""A head that adapts any encoder to the channels and resolution that a bottleneck needs."""

from collections.abc import Iterable, Sequence
from typing import Any, cast

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.blocks import conv_block, conv_norm_relu, upsample2
from components.layers.conv import Conv2d
from components.ops.image.rescale import resize
from registry.contract import Encoding, as_encoding, need
from registry.image_size import as_pair
from registry.ports import Port, Ports
from registry.protocols import Encoder
from registry.roles import ENCODERS

CORRECTION_GAIN = 0.1  # scales the last layer's initial weights if num_heatmaps or initial is set


@ENCODERS.register_module("encoders/head")
class Head(nn.Module):
    """Upsample an encoder's maps, add its features, and convolve them to ``out_channels`` maps.

    This head is inserted and sized automatically if a config's encoder and bottleneck do not match.

    Args:
        encoder: any encoder or backbone.
        map_channels: channels of the encoder's maps.
        out_channels: channels of the result.
        feature_channels: channels of the encoder's features; 0 to ignore the features.
        stride: the side of the image divided by that of the result.
        upsamplings: number of 2x upsampling blocks; any remaining factor is interpolated.
        num_heatmaps: number of the encoder's leading maps that are already heatmaps. The head adds
            a residual correction to them.
        initial: initial bias of each output map; empty for random initialisation.
        width: channels of the hidden layers.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, out_channels, H / stride, W / stride) and features
        (B, width, H / stride, W / stride); an encoder with a foreground keeps that and its features
    Range:
        input as the encoder; output linear
    Source: none
    """

    fills: Ports = (Port("maps", channels="out_channels"), "features")

    def __init__(
        self,
        *,
        encoder: Encoder,
        map_channels: int,
        out_channels: int,
        feature_channels: int = 0,
        stride: int = 2,
        upsamplings: int = 0,
        num_heatmaps: int = 0,
        initial: Sequence[float] = (),
        width: int = 32,
    ) -> None:
        super().__init__()
        self.encoder = encoder
        self.out_channels = out_channels
        self.stride = stride
        self.num_heatmaps = num_heatmaps
        if "foreground" in encoder.fills:
            self.fills = (*self.fills, "foreground")
        layers: list[nn.Module] = [Conv2d(map_channels, width, 1)]
        for _ in range(upsamplings):
            layers += [upsample2(), *conv_norm_relu(width, width)]
        self.upsample = nn.Sequential(*layers)
        self.lateral = Conv2d(feature_channels, width, 1) if feature_channels else None
        self.hidden = conv_block(width, width)
        self.last = Conv2d(width, out_channels, 3, padding=1)
        with torch.no_grad():
            if num_heatmaps or initial:
                self.last.weight.mul_(CORRECTION_GAIN)
            if initial:
                cast(Tensor, self.last.bias).copy_(torch.tensor(initial))

    def forward(self, image: Tensor) -> Encoding:
        encoding = as_encoding(self.encoder(image))
        given = need(encoding, "maps")
        size = as_pair((image.shape[-2], image.shape[-1]), self.stride)
        hidden = resize(self.upsample(given), size)
        if self.lateral is not None:
            hidden = hidden + resize(self.lateral(need(encoding, "features")), size)
        hidden = self.hidden(hidden)
        maps = self.last(hidden)
        if self.num_heatmaps:
            heatmaps = resize(given[:, : self.num_heatmaps], size)
            maps = maps + F.pad(heatmaps, (0, 0, 0, 0, 0, self.out_channels - self.num_heatmaps))
        features = hidden if encoding.foreground is None else encoding.features
        return Encoding(
            maps=maps, features=features, foreground=encoding.foreground, extra=encoding.extra
        )

    def learn_images(self, batches: Iterable[Tensor], mean_pose: Tensor | None = None) -> None:
        """Fit the encoder to images (B, 3, H, W), if the encoder has ``learn_images``."""
        encoder: Any = self.encoder
        if hasattr(encoder, "learn_images"):
            encoder.learn_images(batches, mean_pose)
