"""The image itself as the appearance, scaled by a learned factor."""

import torch
from torch import Tensor, nn

from registry.contract import Encoding
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/faded_image")
class FadedImage(nn.Module):
    """Map an image to [-1, 1] and multiply it by a learned scalar, initially 1.

    The encoder learns no features, so it suits decoders that inpaint a mostly masked source
    (``transforms/mask_patches``).

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, 3, H, W)
    Range:
        input [0, 1]; output [-1, 1] times that scalar
    Source: autolink sec 3
    """

    out_channels = 3

    def __init__(self) -> None:
        super().__init__()
        self.alpha = nn.Parameter(torch.ones(()))

    def forward(self, image: Tensor) -> Encoding:
        return Encoding(maps=self.alpha * (2 * image - 1))
