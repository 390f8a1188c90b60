"""A network for CPUs that works on a quarter of the image's side, and on less."""

from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.blocks import conv_block, conv_norm_relu

STRIDE = 4


class ContextBlock(nn.Module):
    """Add context to each pixel, from three convolutions at half the resolution.

    Shapes:
        (B, width, h, w) -> (B, width, h, w)
    """

    def __init__(self, width: int) -> None:
        super().__init__()
        self.layers = nn.Sequential(
            *conv_norm_relu(width, 2 * width, stride=2),
            *conv_norm_relu(2 * width, 2 * width),
            nn.Conv2d(2 * width, width, 3, padding=2, dilation=2, bias=False),
            nn.BatchNorm2d(width),
            nn.ReLU(inplace=True),
        )

    def forward(self, x: Tensor) -> Tensor:
        return x + F.interpolate(self.layers(x), x.shape[-2:])


class DeepContextBlock(nn.Module):
    """Add context to each pixel, from a U-Net that halves the resolution twice.

    Shapes:
        (B, width, h, w) -> (B, width, h, w)
    """

    def __init__(self, width: int) -> None:
        super().__init__()
        middle, bottom = 2 * width, 3 * width
        self.down = nn.Sequential(
            *conv_norm_relu(width, middle, stride=2), *conv_norm_relu(middle, middle)
        )
        self.bottom = nn.Sequential(
            *conv_norm_relu(middle, bottom, stride=2),
            *conv_norm_relu(bottom, bottom),
            *conv_norm_relu(bottom, middle),
        )
        self.up = conv_block(middle, width)
        self.last = conv_block(width, width)

    def forward(self, x: Tensor) -> Tensor:
        halved = self.down(x)
        halved = halved + F.interpolate(self.bottom(halved), halved.shape[-2:], mode="bilinear")
        return self.last(x + F.interpolate(self.up(halved), x.shape[-2:], mode="bilinear"))


def coarse_features(width: int, deep: bool = False) -> nn.Sequential:
    """Return two strided convolutions, a plain one and a block for the context.

    Shapes:
        (B, 3, H, W) -> (B, width, H/4, W/4)
    """
    stem_width = max(width // 2, 1)
    return nn.Sequential(
        *conv_norm_relu(3, stem_width, stride=2),
        *conv_norm_relu(stem_width, width, stride=2),
        *conv_norm_relu(width, width),
        DeepContextBlock(width) if deep else ContextBlock(width),
    )
