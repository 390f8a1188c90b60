"""Stacked hourglasses, the detector that learns from annotation beside which others are judged."""

from __future__ import annotations

from typing import Literal

from torch import Tensor, nn

from components.layers.conv import Conv2d
from components.layers.networks.residual_hourglass import Hourglass, ResidualBlock
from registry.contract import Encoding
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/stacked_hourglass")
class StackedHourglass(nn.Module):
    """Hourglasses one after another, each of which sees the maps that the one before has found.

    Args:
        num_landmarks: K.
        stacks: number of hourglasses; 8 in the paper.
        width: channels of every hourglass; 256 in the paper.
        stride: stride of the maps: 4 for 256 pixels, as in the paper, 2 for 128, so that maps
            have 64.
        depth: how often each hourglass halves its maps.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, h, w), features (B, width, h, w), earlier: the
        maps of all hourglasses but the last, h = H / stride, a multiple of 2^depth
    Range:
        input [0, 1]; output logits
    Source: newell sec 3
    Differs: residual blocks normalise before they convolve, as in the authors' later code; logits
        instead of heights of a Gaussian
    """

    fills = ("maps", "features", "earlier")

    def __init__(
        self,
        *,
        num_landmarks: int,
        stacks: int = 8,
        width: int = 256,
        stride: Literal[2, 4] = 4,
        depth: int = 4,
    ) -> None:
        super().__init__()
        first, half = width // 4, width // 2
        self.trunk = nn.Sequential(
            Conv2d(3, first, 7, stride=2, padding=3, bias=False),
            *(nn.BatchNorm2d(first), nn.ReLU()),
            ResidualBlock(inputs=first, outputs=half),
            nn.MaxPool2d(2) if stride == 4 else nn.Identity(),
            ResidualBlock(inputs=half, outputs=half),
            ResidualBlock(inputs=half, outputs=width),
        )
        self.hourglasses = nn.ModuleList(
            nn.Sequential(
                Hourglass(channels=width, depth=depth - 1),
                ResidualBlock(inputs=width, outputs=width),
                *(Conv2d(width, width, 1, bias=False), nn.BatchNorm2d(width), nn.ReLU()),
            )
            for _ in range(stacks)
        )
        self.heads = nn.ModuleList(Conv2d(width, num_landmarks, 1) for _ in range(stacks))
        again = range(stacks - 1)  # what the next one sees
        self.features = nn.ModuleList(Conv2d(width, width, 1) for _ in again)
        self.maps = nn.ModuleList(Conv2d(num_landmarks, width, 1) for _ in again)

    def forward(self, image: Tensor) -> Encoding:
        x, found = self.trunk(2 * image - 1), []
        for number, (hourglass, head) in enumerate(zip(self.hourglasses, self.heads)):
            features = hourglass(x)
            found.append(head(features))
            if number < len(self.maps):
                x = x + self.features[number](features) + self.maps[number](found[-1])
        return Encoding(maps=found[-1], features=features, earlier=tuple(found[:-1]))
