"""AutoLink's detector: residual blocks down, plain ones up, one map of logits per landmark."""

from functools import partial
from itertools import pairwise
from typing import Literal

from torch import Tensor, nn

from components.layers.blocks import init_convolutions, upsample2
from components.layers.conv import Conv2d
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS

NEGATIVE_SLOPE = 0.2


@ENCODERS.register_module("encoders/autolink")
class AutoLink(nn.Module):
    """Four downsampling residual blocks, two upsampling blocks, and one convolution.

    Args:
        num_landmarks: K.
        width: channels of the first block, doubled by each of the next three; 64 in the paper.
        init: weight initialisation: torch's default, or the official one, with weights 2.4 times as
            large.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, H / 4, W / 4), features of that size
    Range:
        input [0, 1], mapped to [-1, 1] inside; output linear
    Source: autolink sec 3
    Differs: the official detector first resizes any image to 128 x 128; here images have the size
        of the config
    """

    fills: Ports = (Port("maps", channels="num_landmarks", stride=4), "features")

    def __init__(
        self, *, num_landmarks: int, width: int = 64, init: Literal["torch", "kaiming"] = "torch"
    ) -> None:
        super().__init__()
        self.out_channels = num_landmarks
        widths = (3, width, 2 * width, 4 * width, 8 * width)
        self.downs = nn.Sequential(*(ResidualDownBlock(a, b) for a, b in pairwise(widths)))
        self.ups = nn.Sequential(
            _upsample_block(8 * width, 4 * width), _upsample_block(4 * width, 2 * width)
        )
        self.head = Conv2d(2 * width, num_landmarks, 3, padding=1)
        if init == "kaiming":
            init_convolutions(self, partial(nn.init.kaiming_normal_, a=NEGATIVE_SLOPE))

    def forward(self, image: Tensor) -> Encoding:
        features = self.ups(self.downs(2 * image - 1))
        return Encoding(maps=self.head(features), features=features)


class ResidualDownBlock(nn.Module):
    """A residual block whose two branches both halve the map.

    Shapes:
        (B, inputs, H, W) -> (B, outputs, H / 2, W / 2)
    """

    def __init__(self, inputs: int, outputs: int) -> None:
        super().__init__()
        self.short = nn.Sequential(*_downsample_layers(inputs, outputs))
        self.long = nn.Sequential(
            *_downsample_layers(inputs, outputs),
            nn.LeakyReLU(NEGATIVE_SLOPE),
            Conv2d(outputs, outputs, 3, padding=1),
            nn.BatchNorm2d(outputs),
        )
        self.relu = nn.LeakyReLU(NEGATIVE_SLOPE)

    def forward(self, x: Tensor) -> Tensor:
        return self.relu(self.short(x) + self.long(x))


def _downsample_layers(inputs: int, outputs: int) -> list[nn.Module]:
    return [Conv2d(inputs, outputs, 3, padding=1), nn.AvgPool2d(2), nn.BatchNorm2d(outputs)]


def _upsample_block(inputs: int, outputs: int) -> nn.Sequential:
    conv = Conv2d(inputs, outputs, 3, padding=1)
    return nn.Sequential(upsample2(), conv, nn.BatchNorm2d(outputs), nn.LeakyReLU(NEGATIVE_SLOPE))
