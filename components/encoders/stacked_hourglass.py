"""Stacked hourglasses, the supervised baseline detector."""

from typing import Any, Literal

from torch import Tensor, nn

from components.layers.conv import Conv2d
from components.layers.networks.avgpool_hourglass import fit_hourglass
from components.layers.networks.residual_hourglass import Hourglass, ResidualBlock
from registry.contract import Encoding
from registry.ports import Port, Ports, Sizes
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/stacked_hourglass")
class StackedHourglass(nn.Module):
    """A sequence of hourglasses, each of which receives the heatmaps of the previous one.

    Args:
        num_landmarks: K.
        stacks: number of hourglasses; 8 in the paper.
        width: channels of every hourglass; 256 in the paper.
        stride: stride of the maps: 4 for 256-pixel images, as in the paper, 2 for 128, so that maps
            are 64 x 64.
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

    fills: Ports = (Port("maps", channels="num_landmarks"), "features", "earlier")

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
        stem_width = width // 4
        half_width = width // 2
        self.trunk = nn.Sequential(
            Conv2d(3, stem_width, 7, stride=2, padding=3, bias=False),
            *(nn.BatchNorm2d(stem_width), nn.ReLU()),
            ResidualBlock(inputs=stem_width, outputs=half_width),
            nn.MaxPool2d(2) if stride == 4 else nn.Identity(),
            ResidualBlock(inputs=half_width, outputs=half_width),
            ResidualBlock(inputs=half_width, outputs=width),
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
        intermediate = range(stacks - 1)  # stacks that feed a next one
        self.features = nn.ModuleList(Conv2d(width, width, 1) for _ in intermediate)
        self.maps = nn.ModuleList(Conv2d(num_landmarks, width, 1) for _ in intermediate)

    @staticmethod
    def derive_arguments(sizes: Sizes) -> dict[str, Any]:
        """Fit the hourglasses' depth and stride to the image size."""
        arguments = fit_hourglass(sizes)
        return {**arguments, "stride": max(arguments["stride"], 2)} if arguments else {}

    def forward(self, image: Tensor) -> Encoding:
        x = self.trunk(2 * image - 1)
        heatmaps = []
        for index, (hourglass, head) in enumerate(zip(self.hourglasses, self.heads)):
            features = hourglass(x)
            heatmaps.append(head(features))
            if index < len(self.maps):
                x = x + self.features[index](features) + self.maps[index](heatmaps[-1])
        return Encoding(maps=heatmaps[-1], features=features, earlier=tuple(heatmaps[:-1]))
