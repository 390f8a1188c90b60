"""The patch critic of CycleGAN at several scales: KeypointGAN's D_Y."""

from typing import Any

from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.blocks import init_normal
from components.layers.conv import Conv2d
from components.layers.instance_norm import InstanceNorm
from registry.contract import Judgement
from registry.ports import Port, Ports, Sizes
from registry.roles import CRITICS

MIN_SIDE = 24


@CRITICS.register_module("critics/multiscale_patch")
class MultiscalePatch(nn.Module):
    """One patch critic per scale, separate weights; each score covers a patch.

    Args:
        in_channels: 1 for pose images, 3 for images.
        width: channels of the first layer; 64 in the paper.
        first_norm: instance norm on the first layer too, as in the paper's table.
        scales: number of scales 1, 1/2, 1/4 ...; an input below 24 pixels at any scale is an error.

    Shapes:
        (B, in_channels, H, W) -> Judgement with one score (B, 1, h, w) per scale; 128 -> 14, 6, 2
    Range:
        input [-1, 1]; output linear (least squares)
    Source: keypointgan eq 5; keypointgan fig 20
    Differs: as in the official code, no norm on the first layer unless ``first_norm``
    """

    reads: Ports = (Port("sample", channels="in_channels", layout="map"),)

    def __init__(
        self,
        *,
        in_channels: int = 1,
        width: int = 64,
        scales: int = 3,
        first_norm: bool = False,
    ) -> None:
        super().__init__()
        self.scales = nn.ModuleList(
            patch_critic(in_channels, width, first_norm) for _ in range(scales)
        )
        init_normal(self)

    @staticmethod
    def derive_arguments(sizes: Sizes) -> dict[str, Any]:
        """Leave out the scales at which the sample would be too small."""
        possible = (min(sizes.inputs["sample"][2:]) // MIN_SIDE).bit_length()
        return {"scales": min(sizes.arguments["scales"], max(possible, 1))} if sizes.is_new else {}

    def forward(self, image: Tensor) -> Judgement:
        side = min(image.shape[-2:])
        smallest = side // 2 ** (len(self.scales) - 1)
        if smallest < MIN_SIDE:
            raise ValueError(
                f"{len(self.scales)} scales reduce a {side}-pixel image to {smallest} "
                "pixels; a patch critic needs at least 24. Use fewer scales."
            )
        reduced = [
            F.interpolate(image, scale_factor=0.5**i, mode="bilinear")
            for i in range(1, len(self.scales))
        ]
        return Judgement(scores=tuple(net(x) for net, x in zip(self.scales, (image, *reduced))))


def patch_critic(
    inputs: int, width: int, first_norm: bool = False, padding: int = 1
) -> nn.Sequential:
    """Return the five convolutions of a PatchGAN."""
    norms = [InstanceNorm(width)] if first_norm else []
    layers: list[nn.Module] = [Conv2d(inputs, width, 4, 2, padding), *norms, nn.LeakyReLU(0.2)]
    for outputs, stride in ((2 * width, 2), (4 * width, 2), (8 * width, 1)):
        conv = Conv2d(width, outputs, 4, stride, padding)
        layers += [conv, InstanceNorm(outputs), nn.LeakyReLU(0.2)]
        width = outputs
    return nn.Sequential(*layers, Conv2d(width, 1, 4, 1, padding))
