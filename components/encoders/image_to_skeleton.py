"""KeypointGAN's image encoder Phi: an image to a skeleton image that is aligned with it."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.encoders.stem import stem_levels
from components.layers.blocks import conv_norm_relu, init_normal, upsample2
from components.layers.conv import Conv2d
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/image_to_skeleton")
class ImageToSkeleton(nn.Module):
    """The stem, then a decoder that upsamples with skip connections.

    Args:
        width: channels at full resolution; 32 in the paper.
        merge: join each skip through a 1x1 convolution without norm or bias (official code);
            False: only concatenate skips, with two convolutions at full resolution before the
            last (the paper's table).

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, 1, H, W), features of that size;
        H and W divisible by 8
    Range:
        input [0, 1], mapped to [-1, 1] inside; output linear, trained towards the rasterizer's
        [-1, 1]
    Source: keypointgan eq 1; keypointgan fig 17
    Differs: as in the official code unless ``merge`` is False
    """

    fills: Ports = (Port("maps", channels=1, stride=1, blank=-1), "features")
    out_channels = 1

    def __init__(self, *, width: int = 32, merge: bool = True) -> None:
        super().__init__()
        self.levels = stem_levels(3, width, "batch")
        max_width = 8 * width
        self.neck = Conv2d(max_width, max_width, 1, bias=False)
        self.merge, self.climb = nn.ModuleList(), nn.ModuleList()
        self.climb.append(
            nn.Sequential(
                *conv_norm_relu(max_width, max_width), *conv_norm_relu(max_width, max_width)
            )
        )
        for c in (4 * width, 2 * width, width):
            self.merge.append(Merge(3 * c, 2 * c, 1, bias=False) if merge else _Concatenate())
            layers = conv_norm_relu(2 * c if merge else 3 * c, c)
            if c > width or not merge:
                layers += conv_norm_relu(c, c)
            if c == width:
                layers.append(Conv2d(width, 1, 3, padding=1))
            self.climb.append(nn.Sequential(*layers))
        self.up = upsample2()
        init_normal(self)

    def forward(self, image: Tensor) -> Encoding:
        x, skips = 2 * image - 1, []
        for level in self.levels:
            x = level(x)
            skips.append(x)  # full, 1/2, 1/4, 1/8
        x = self.climb[0](self.neck(skips.pop()))
        for merge, climb in zip(self.merge, self.climb[1:]):
            features = merge(x, skips.pop(), self.up)
            x = climb(features)
        return Encoding(maps=x, features=features)


class _Concatenate(nn.Module):
    def forward(self, x: Tensor, skip: Tensor, up: nn.Module) -> Tensor:
        return torch.cat((up(x), skip), dim=1)


class Merge(nn.Conv2d):
    """A 1x1 convolution of upsampled maps and a skip, concatenated."""

    def forward(self, x: Tensor, skip: Tensor, up: nn.Module) -> Tensor:  # type: ignore[override]
        # the convolution commutes with upsampling, so apply it first, to a quarter of the pixels
        weight_x, weight_skip = self.weight.split((x.shape[1], skip.shape[1]), dim=1)
        return F.conv2d(skip, weight_skip).add_(up(F.conv2d(x, weight_x)))
