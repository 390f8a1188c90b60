"""A decoder of three convolutions."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from registry import DECODERS
from registry.contract import Appearance, need
from registry.ports import Port


@DECODERS.register_module("decoders/example/shallow")
class Shallow(nn.Module):
    """Convolve the drawn pose together with the enlarged appearance map.

    Args:
        in_channels: C, of the drawn pose.
        appearance_channels: D.
        out_channels: 3, or 4 for a compositor that takes an opacity.
        width: channels of the hidden layers.

    Shapes:
        drawn (B, C, H, W), Appearance with image (B, D, h, w) -> (B, out_channels, H, W)
    """

    # The ports name the arguments that are worked out from the neighbouring parts.
    reads = (
        Port("drawn", channels="in_channels", stride=1, blank=0),
        Port("appearance.image", channels="appearance_channels"),
    )
    fills = (Port("image", channels="out_channels"),)

    def __init__(
        self, *, in_channels: int, appearance_channels: int, out_channels: int = 3, width: int = 32
    ) -> None:
        super().__init__()
        self.out_channels = out_channels
        self.layers = nn.Sequential(
            nn.Conv2d(in_channels + appearance_channels, width, 3, padding=1),
            nn.ReLU(),
            nn.Conv2d(width, width, 3, padding=2, dilation=2),
            nn.ReLU(),
            nn.Conv2d(width, out_channels, 3, padding=1),
        )

    def forward(self, drawn: Tensor, appearance: Appearance | None) -> Tensor:
        features = F.interpolate(need(appearance, "image"), drawn.shape[-2:], mode="bilinear")
        return 0.5 + self.layers(torch.cat((drawn, features), dim=1))  # it starts from grey
