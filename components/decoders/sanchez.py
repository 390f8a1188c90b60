"""Sanchez and Tzimiropoulos's generator: residual blocks on landmark maps and image features."""

import torch
from torch import Tensor, nn

from components.decoders._base import ImageDecoder
from components.layers.conv import Conv2d
from components.layers.networks.avgpool_hourglass import Residual, Up
from components.ops.backend.memory_format import match_memory_format
from components.ops.grid import at_least_float32
from registry.contract import Appearance, need
from registry.ports import Port, Ports
from registry.roles import DECODERS


@DECODERS.register_module("decoders/sanchez")
class Sanchez(ImageDecoder):
    """Normalise features and maps at 1/4 resolution, apply residual blocks, and upsample twice.

    Args:
        num_landmarks: K.
        appearance_channels: D, channels of the appearance map.
        width: channels at full size; officially (D + K) / 4.
        blocks: residual blocks, of D + K channels.
        out_channels: 3, or 4 with an opacity for the compositor.

    Shapes:
        drawn (B, K, H/4, W/4), appearance.image (B, D, H/4, W/4) -> (B, 3, H, W)
    Range:
        [0, 1]
    Source: sanchez sec 3
    Differs: the blocks are FOMM's, which normalise first and upsample without transposed
        convolutions; a sigmoid in place of a rescaled tanh
    """

    reads: Ports = (
        Port("drawn", channels="num_landmarks", stride=4, layout="map"),
        Port("appearance.image", channels="appearance_channels", stride=4),
    )
    fills: Ports = (Port("image", channels="out_channels", stride=1),)

    def __init__(
        self,
        *,
        num_landmarks: int,
        appearance_channels: int = 128,
        width: int = 32,
        blocks: int = 6,
        out_channels: int = 3,
    ) -> None:
        super().__init__(out_channels)
        channels = appearance_channels + num_landmarks
        self.layers = nn.Sequential(
            nn.BatchNorm2d(channels),
            *(Residual(channels) for _ in range(blocks)),
            Up(channels, 2 * width),
            Up(2 * width, width),
            Conv2d(width, out_channels, 7, padding=3),
        )

    def forward(self, drawn: Tensor, appearance: Appearance | None = None) -> Tensor:
        features = need(appearance, "image", "an image encoder (model.appearance_encoder)")
        drawn = match_memory_format(drawn.to(features.dtype), features)
        return at_least_float32(self.layers(torch.cat((features, drawn), dim=1))).sigmoid()
