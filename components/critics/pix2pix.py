"""The factorized model's critic on KTH: pix2pixHD's patch critic at several scales."""

from torch import Tensor, nn

from components.critics.multiscale_patch import patch_critic
from components.layers.blocks import init_xavier
from registry.contract import Judgement
from registry.ports import Port, Ports
from registry.roles import CRITICS


@CRITICS.register_module("critics/pix2pix")
class Pix2Pix(nn.Module):
    """One patch critic per scale, separate weights; each score covers a patch of an image.

    Args:
        width: channels of the first layer; 64 in the official code.
        scales: number of scales 1, 1/2, 1/4 ...
        in_channels: 3 for images, 1 for pose images.

    Shapes:
        (B, 3, H, W) -> Judgement with one score (B, 1, h, w) per scale; 128 -> 19, 11
    Range:
        input [0, 1], mapped to [-1, 1] inside; output linear (least squares)
    Source: factorized sec D
    Differs: as in the official code, the critic does not see the landmarks
    """

    reads: Ports = (Port("sample", channels="in_channels", layout="map"),)

    def __init__(self, *, width: int = 64, scales: int = 2, in_channels: int = 3) -> None:
        super().__init__()
        self.scales = nn.ModuleList(
            patch_critic(in_channels, width, padding=2) for _ in range(scales)
        )
        # padding is not counted in the mean
        self.halve = nn.AvgPool2d(3, stride=2, padding=1, count_include_pad=False)
        init_xavier(self)

    def forward(self, image: Tensor) -> Judgement:
        image, scores = 2 * image - 1, []
        for critic in self.scales:
            scores.append(critic(image))
            image = self.halve(image)
        return Judgement(scores=tuple(scores))
