"""A small patch discriminator."""

from torch import Tensor, nn

from registry import CRITICS
from registry.contract import Judgement
from registry.ports import Port


@CRITICS.register_module("critics/example/patches")
class Patches(nn.Module):
    """Score overlapping patches with three strided convolutions.

    Args:
        in_channels: C: 1 for pose images, 3 for images.
        width: channels of the first layer.

    Shapes:
        (B, C, H, W) -> Judgement with one score map (B, 1, H / 8, W / 8)
    """

    # The port names the argument that is worked out from what the critic is shown.
    reads = (Port("sample", channels="in_channels", layout="map"),)

    def __init__(self, *, in_channels: int = 1, width: int = 16) -> None:
        super().__init__()
        self.layers = nn.Sequential(
            nn.Conv2d(in_channels, width, 4, stride=2, padding=1),
            nn.LeakyReLU(0.2),
            nn.Conv2d(width, 2 * width, 4, stride=2, padding=1),
            nn.LeakyReLU(0.2),
            nn.Conv2d(2 * width, 1, 4, stride=2, padding=1),
        )

    def forward(self, image: Tensor) -> Judgement:
        return Judgement(scores=(self.layers(image),))
