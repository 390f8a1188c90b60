"""A small image decoder for training on a CPU, which also predicts an opacity mask."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.decoders._base import ImageDecoder
from components.layers.blocks import conv_norm_relu
from components.layers.conv import Conv2d
from components.layers.networks.light_unet import LightUNet as Net
from components.ops.part_pooling import spread_parts
from registry.contract import Appearance, need
from registry.ports import Port, Ports
from registry.roles import DECODERS


@DECODERS.register_module("decoders/light_unet")
class LightUNet(ImageDecoder):
    """Part maps and the appearance spread over them -> U-Net -> colours and opacity, upsampled 2x.

    The last channel is the opacity, for ``compositors/opacity``. One network predicts both, since
    both need to know where the body is.

    Args:
        num_landmarks: K.
        appearance_channels: D of the part vectors.
        width: channels of the finest level of the U-Net.
        out_channels: 3, or 4 with an opacity for the compositor.

    Shapes:
        drawn (B, K, H/2, W/2), appearance.codes (B, K, D) -> (B, 4, H, W)
    Range:
        output (0, 1)
    Source: none; a light alternative to ``decoders/spade``
    """

    reads: Ports = (
        Port("drawn", channels="num_landmarks", stride=2, blank=0, layout="map"),
        Port("appearance.codes", channels="appearance_channels"),
    )
    fills: Ports = (Port("image", channels="out_channels", stride=1),)

    def __init__(
        self,
        *,
        num_landmarks: int,
        appearance_channels: int = 16,
        width: int = 16,
        out_channels: int = 4,
    ) -> None:
        super().__init__(out_channels)
        inputs = num_landmarks + appearance_channels
        self.net = Net(inputs=inputs, width=width, outputs=width)
        self.last = nn.Sequential(
            *conv_norm_relu(width, 16), Conv2d(16, out_channels, 3, padding=1)
        )

    def forward(self, drawn: Tensor, appearance: Appearance) -> Tensor:
        codes = need(appearance, "codes")
        inputs = torch.cat((drawn, spread_parts(codes, drawn).to(drawn)), dim=1)
        x = F.interpolate(self.net(inputs)[0], scale_factor=2, mode="bilinear")
        return torch.sigmoid(self.last(x))
