"""A pose encoder that learns from random weights in minutes on a CPU."""

from typing import Literal

import torch
from torch import Tensor, nn

from components.layers.conv import Conv2d
from components.layers.networks.coarse_net import STRIDE, coarse_features
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS

MIN_DEVIATION = 0.025  # lower bound on a channel's std, so as not to amplify noise in a plain image


@ENCODERS.register_module("encoders/coarse")
class Coarse(nn.Module):
    """Seven narrow convolutions, of which the first two reduce the image to a quarter of its side.

    Each channel of each image is standardised, so that exposure and tint need not be learned.

    Args:
        num_landmarks: K.
        width: channels of the features.
        padding_mode: padding of the convolutions. ``zeros`` leaks absolute position, which speeds
            up early training. With only an equivariance loss, the landmarks then collapse to fixed
            positions; ``replicate`` prevents this.
        deep: use a small U-Net, whose receptive field is large enough to tell the arms apart.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, H/4, W/4), features (B, width, H/4, W/4)
    Range:
        input [0, 1]; output logits
    Source: none
    """

    fills: Ports = (Port("maps", channels="num_landmarks", stride=STRIDE), "features")

    def __init__(
        self,
        *,
        num_landmarks: int,
        width: int = 32,
        padding_mode: Literal["zeros", "replicate"] = "zeros",
        deep: bool = False,
    ) -> None:
        super().__init__()
        self.net = coarse_features(width, deep)
        self.head = Conv2d(width, num_landmarks, 3, padding=1)
        for layer in self.modules():
            if isinstance(layer, nn.Conv2d):
                layer.padding_mode = padding_mode

    def forward(self, image: Tensor) -> Encoding:
        centred = image - image.mean(dim=(2, 3), keepdim=True)
        variance = centred.square().mean(dim=(2, 3), keepdim=True)
        features = self.net(centred * torch.rsqrt(variance + MIN_DEVIATION**2))
        return Encoding(maps=self.head(features), features=features)
