"""The first layers of Sanchez and Tzimiropoulos's generator, which encode the appearance."""

from torch import Tensor, nn

from components.layers.blocks import conv_norm_relu
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/sanchez")
class Sanchez(nn.Module):
    """One convolution at full size, and two that halve the map.

    Args:
        width: channels of the first convolution; 32 in the official code.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, 4 width, H/4, W/4), which are also its features
    Range:
        input [0, 1]; output non-negative
    Source: sanchez sec 3
    Differs: the strided convolutions have 3x3 kernels; the official ones are 4x4
    """

    fills: Ports = (Port("maps", stride=4), "features")

    def __init__(self, *, width: int = 32) -> None:
        super().__init__()
        self.out_channels = 4 * width
        self.layers = nn.Sequential(
            *conv_norm_relu(3, width, kernel=7),
            *conv_norm_relu(width, 2 * width, stride=2),
            *conv_norm_relu(2 * width, 4 * width, stride=2),
        )

    def forward(self, image: Tensor) -> Encoding:
        features = self.layers(image)
        return Encoding(maps=features, features=features)
