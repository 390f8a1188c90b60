"""Lorenz et al.'s part encoder: an image to one map of logits per part."""

from typing import Literal

from torch import Tensor, nn

from components.layers.blocks import init_convolutions
from components.layers.conv import Conv2d
from components.layers.networks.residual_hourglass import (
    ResidualBlock,
    hourglass_head,
)
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/residual_hourglass")
class ResidualHourglass(nn.Module):
    """Trunk to 1/2 or 1/4 of the size, part hourglass with five poolings, 1x1 convolution to maps.

    Args:
        num_landmarks: K.
        stride: stride of the maps: 4 for 256-pixel images, 2 for 128, so that maps are 64 x 64.
        width: channels of the hourglass; 256 in the paper.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, h, w), features (B, width, h, w), h = H / stride
    Range:
        input [0, 1]; output logits
    Source: lorenz sec 3; lorenz sec 4
    Differs: each call has its own batch statistics; the official code passes both views of a pair
        as one batch. Trunk channels follow ``width``; in the official code some are fixed
    """

    fills: Ports = (Port("maps", channels="num_landmarks"), "features")

    def __init__(self, *, num_landmarks: int, stride: Literal[2, 4] = 2, width: int = 256) -> None:
        super().__init__()
        in_width = width // 4
        half_width = width // 2
        layers: list[nn.Module] = [
            Conv2d(3, in_width, 6, stride=2, padding=2, bias=False),
            *(nn.BatchNorm2d(in_width), nn.ReLU()),
        ]
        if stride == 4:
            layers += [
                *(ResidualBlock(inputs=in_width, outputs=half_width), nn.MaxPool2d(2)),
                ResidualBlock(inputs=half_width, outputs=half_width),
            ]
            in_width = half_width
        self.trunk = nn.Sequential(*layers, ResidualBlock(inputs=in_width, outputs=width))
        head = Conv2d(width, num_landmarks, 1, bias=False)
        self.parts = nn.Sequential(*hourglass_head(width, depth=4), head)
        init_convolutions(self, nn.init.xavier_normal_)

    def forward(self, image: Tensor) -> Encoding:
        features = self.trunk(image)
        return Encoding(maps=self.parts(features), features=features)
