"""An image decoder that learns from random weights in minutes on a CPU."""

import torch
from torch import Tensor, nn

from components.decoders._base import ImageDecoder
from components.layers.blocks import conv_norm_relu
from components.layers.conv import Conv2d
from components.layers.networks.coarse_net import STRIDE
from registry.contract import Appearance, need
from registry.ports import Port, Ports
from registry.roles import DECODERS


@DECODERS.register_module("decoders/coarse")
class Coarse(ImageDecoder):
    """Three convolutions at stride 4, then a pixel shuffle to full resolution.

    The receptive field is small, so a part can be rendered only near a landmark.

    Args:
        pose_channels: channels of the drawn pose: 1 for a pose image, K for a map per landmark.
        appearance_channels: D.
        width: channels of the hidden layers.
        out_channels: 3, or 4 with an opacity for the compositor.

    Shapes:
        drawn (B, C, H/4, W/4), appearance.image (B, D, H/4, W/4) -> (B, 3, H, W)
    Range:
        output (0, 1)
    Source: none
    """

    reads: Ports = (
        Port("drawn", channels="pose_channels", stride=STRIDE, blank=0, layout="map"),
        Port("appearance.image", channels="appearance_channels", stride=STRIDE),
    )
    fills: Ports = (Port("image", channels="out_channels", stride=1),)

    def __init__(
        self,
        *,
        pose_channels: int,
        appearance_channels: int,
        width: int = 48,
        out_channels: int = 3,
    ) -> None:
        super().__init__(out_channels)
        self.layers = nn.Sequential(
            *conv_norm_relu(pose_channels + appearance_channels, width),
            *conv_norm_relu(width, width),
            Conv2d(width, out_channels * STRIDE**2, 3, padding=1),
            nn.PixelShuffle(STRIDE),
        )

    def forward(self, drawn: Tensor, appearance: Appearance | None) -> Tensor:
        features = need(appearance, "image", "an image encoder (model.appearance_encoder)")
        inputs = torch.cat((drawn.to(features.dtype), features), dim=1)
        return torch.sigmoid(self.layers(inputs))
