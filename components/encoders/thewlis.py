"""Thewlis et al.'s detector: six convolutions, an image to one map of logits per landmark."""

from collections.abc import Sequence

from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.conv import Conv2d
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS

PADDING_PX = 22  # input pixels that the unpadded convolutions remove from each side
LAST_MARGIN = 2  # heatmap pixels that the last convolution removes from each side


@ENCODERS.register_module("encoders/thewlis")
class Thewlis(nn.Module):
    """Unpadded 5x5 convolutions with batch norm and ReLU, and max pooling after the first.

    Args:
        num_landmarks: K.
        widths: channels of all convolutions but the last.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, H/2, W/2), features of that size; H and W even
    Range:
        input [0, 1], mapped to [-1, 1] inside; output logits
    Source: thewlis sec 3
    Differs: the image first gets replicate padding, so that maps cover all of it; in the
        paper they cover the middle, 84 of 128 pixels
    """

    fills: Ports = (Port("maps", channels="num_landmarks", stride=2), "features")

    def __init__(
        self, *, num_landmarks: int, widths: Sequence[int] = (20, 48, 64, 80, 256)
    ) -> None:
        super().__init__()
        layers: list[nn.Module] = []
        for inputs, outputs in zip((3, *widths), widths):
            layers += [Conv2d(inputs, outputs, 5), nn.BatchNorm2d(outputs), nn.ReLU()]
        layers.insert(3, nn.MaxPool2d(2))  # after the first ReLU
        self.layers = nn.Sequential(*layers, Conv2d(widths[-1], num_landmarks, 5))

    def forward(self, image: Tensor) -> Encoding:
        padded = F.pad(2 * image - 1, (PADDING_PX,) * 4, mode="replicate")
        *hidden, last = self.layers
        for layer in hidden:
            padded = layer(padded)
        features = padded[..., LAST_MARGIN:-LAST_MARGIN, LAST_MARGIN:-LAST_MARGIN]
        return Encoding(maps=last(padded), features=features)
