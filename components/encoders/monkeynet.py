"""Monkey-Net's detector: an image to logits of landmark maps."""

from torch import Tensor, nn

from components.layers.conv import Conv2d
from components.layers.networks.avgpool_hourglass import AvgpoolHourglass, fit_hourglass
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/monkeynet")
class MonkeyNet(nn.Module):
    """An hourglass on every ``stride``-th pixel of the image, then one 3x3 convolution.

    Args:
        num_landmarks: K.
        stride: downsampling factor; the sides of the image must be multiples of stride *
            2^depth.
        width: block expansion of the hourglass; 32 in the official code.
        max_width: maximum channels of a level.
        depth: number of levels of the hourglass.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, H / stride, W / stride), features of that size
    Range:
        input [0, 1]; output logits
    Source: monkeynet sec 3.1
    """

    fills: Ports = (Port("maps", channels="num_landmarks"), "features")
    derive_arguments = staticmethod(fit_hourglass)

    def __init__(
        self,
        *,
        num_landmarks: int,
        stride: int = 1,
        width: int = 32,
        max_width: int = 1024,
        depth: int = 5,
    ) -> None:
        super().__init__()
        self.stride = stride
        self.hourglass = AvgpoolHourglass(inputs=3, width=width, max_width=max_width, depth=depth)
        self.head = Conv2d(self.hourglass.channels, num_landmarks, 3, padding=1)

    def forward(self, image: Tensor) -> Encoding:
        subsampled = image[..., :: self.stride, :: self.stride]
        features = self.hourglass(subsampled)
        return Encoding(maps=self.head(features), features=features)
