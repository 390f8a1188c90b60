"""A pose encoder that learns from random weights in minutes on a CPU."""

from typing import Literal

import torch
from torch import Tensor, nn

from components.layers.conv import Conv2d
from components.layers.networks.coarse_net import STRIDE, coarse_features
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS

MIN_DEVIATION = 0.025  # of a channel; the noise of a plain image must not be amplified


@ENCODERS.register_module("encoders/coarse")
class Coarse(nn.Module):
    """Seven narrow convolutions, of which the first two reduce the image to a quarter of its side.

    Each channel of each image is standardised, so that exposure and tint need not be learned.

    Args:
        num_landmarks: K.
        width: channels of the features.
        padding_mode: of the convolutions. ``zeros`` tell the network where a pixel lies, which
            helps it to start. With a loss of equivariance alone, it then puts its landmarks at
            fixed places and learns nothing; ``replicate`` prevents that.
        deep: gather context with a small U-Net, which sees enough of a body to tell the arms apart.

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
