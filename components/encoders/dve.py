"""DVE's small network: dilated convolutions, from an image to a descriptor for each pixel."""

from collections.abc import Sequence

from torch import Tensor, nn

from components.layers.blocks import init_convolutions
from components.layers.conv import Conv2d
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS

KERNELS = (5, 5, 5, 3, 3)
DILATIONS = (1, 1, 2, 4, 2)
NEGATIVE_SLOPE = 0.2


@ENCODERS.register_module("encoders/dve")
class Dve(nn.Module):
    """Five convolutions with batch norm and leaky ReLU, pooled after the first, and a linear one.

    Args:
        num_landmarks: C, the number of maps; in DVE, the dimension of a descriptor.
        widths: channels of the five convolutions.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, C, H/2, W/2), features of that size
    Range:
        input [0, 1], mapped to [-1, 1] inside; output linear
    Source: dve sec 3
    Differs: the official input is standardised by the colours of CelebA
    """

    fills: Ports = (Port("maps", channels="num_landmarks", stride=2), "features")

    def __init__(
        self, *, num_landmarks: int, widths: Sequence[int] = (20, 48, 64, 80, 256)
    ) -> None:
        super().__init__()
        if len(widths) != len(KERNELS):
            raise ValueError(f"widths={widths} must have {len(KERNELS)} numbers.")
        layers: list[nn.Module] = []
        for inputs, outputs, kernel, dilation in zip((3, *widths), widths, KERNELS, DILATIONS):
            padding = dilation * (kernel // 2)
            conv = Conv2d(inputs, outputs, kernel, padding=padding, dilation=dilation)
            layers += [conv, nn.BatchNorm2d(outputs), nn.LeakyReLU(NEGATIVE_SLOPE)]
        layers.insert(3, nn.MaxPool2d(2))  # after the first activation
        self.layers = nn.Sequential(*layers)
        self.head = Conv2d(widths[-1], num_landmarks, 1)
        init_convolutions(self, nn.init.xavier_normal_)

    def forward(self, image: Tensor) -> Encoding:
        features = self.layers(2 * image - 1)
        return Encoding(maps=self.head(features), features=features)
