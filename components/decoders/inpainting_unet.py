"""AutoLink's decoder: a masked image and the drawn pose -> the whole image."""

from functools import partial
from itertools import pairwise

import torch
from torch import Tensor, nn

from components.decoders._base import ImageDecoder
from components.layers.blocks import init_convolutions, upsample2
from components.layers.conv import Conv2d
from registry.contract import Appearance, need
from registry.ports import Port, Ports
from registry.roles import DECODERS


@DECODERS.register_module("decoders/inpainting_unet")
class InpaintingUNet(ImageDecoder):
    """A U-Net over the drawn pose and an appearance of the same size, concatenated as channels.

    Args:
        pose_channels: channels of the drawn pose: 1 for a pose image, K for a map per landmark.
        appearance_channels: channels of the appearance; 0 for a decoder without one.
        width: channels at full size; 2, 4, 8 and 8 times as many at the four smaller sizes.
        out_channels: 3, or 4 with an opacity for the compositor.

    Shapes:
        drawn (B, C, H, W), appearance.image (B, D, H, W) -> (B, 3, H, W)
    Range:
        output [0, 1] up to overshoot
    Source: autolink sec 3
    """

    reads: Ports = (
        Port("drawn", channels="pose_channels", stride=1, layout="map"),
        Port("appearance.image", channels="appearance_channels", stride=1, optional=True),
    )
    fills: Ports = (Port("image", channels="out_channels", stride=1),)

    def __init__(
        self,
        *,
        pose_channels: int = 1,
        appearance_channels: int = 3,
        width: int = 64,
        out_channels: int = 3,
    ) -> None:
        super().__init__(out_channels)
        self.input_channels = pose_channels, appearance_channels
        self.first = nn.Sequential(
            Conv2d(sum(self.input_channels), width, 3, padding=1), nn.LeakyReLU(0.2)
        )
        widths = (width, 2 * width, 4 * width, 8 * width, 8 * width)
        self.downs = nn.ModuleList(
            nn.Sequential(*_two_convs(a, b), nn.AvgPool2d(2), nn.LeakyReLU(0.2))
            for a, b in pairwise(widths)
        )
        ups = ((8, 8), (16, 4), (8, 2), (4, 1))  # multiples of width: (input with skip, output)
        self.ups = nn.ModuleList(
            nn.Sequential(upsample2(), *_two_convs(a * width, b * width), nn.LeakyReLU(0.2))
            for a, b in ups
        )
        self.last = Conv2d(2 * width, out_channels, 3, padding=1)
        init_convolutions(self, partial(nn.init.kaiming_normal_, a=0.2))

    def forward(self, drawn: Tensor, appearance: Appearance | None) -> Tensor:
        if self.input_channels[1]:
            drawn = torch.cat((need(appearance, "image"), drawn), dim=1)
        x, skips = self.first(drawn), []
        for down in self.downs:
            skips.append(x)
            x = down(x)
        for up in self.ups:
            x = torch.cat((up(x), skips.pop()), dim=1)
        x = self.last(x)
        return self._with_opacity((x + 1) / 2, x)


def _two_convs(inputs: int, outputs: int) -> list[nn.Module]:
    return [
        Conv2d(inputs, outputs, 3, padding=1),
        nn.BatchNorm2d(outputs),
        nn.LeakyReLU(0.2),
        Conv2d(outputs, outputs, 3, padding=1),
        nn.BatchNorm2d(outputs),
    ]
