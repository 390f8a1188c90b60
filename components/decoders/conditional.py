"""KeypointGAN's and IMM's decoder Psi: from a pose and an appearance to an image."""

from typing import Any

import torch
from torch import Tensor, nn

from components.decoders._base import ImageDecoder
from components.layers.blocks import conv_norm_relu, init_normal, upsample2
from components.layers.conv import Conv2d
from registry.contract import Appearance, as_encoding, need
from registry.ports import Port, Ports, Sizes
from registry.protocols import Encoder
from registry.roles import DECODERS, ENCODERS


@DECODERS.register_module("decoders/conditional")
class Conditional(ImageDecoder):
    """Encode the drawn pose, concatenate the appearance map, and upsample without skips.

    Args:
        pose_encoder: drawn pose to a map (B, C, H/8, W/8); None for the paper's ``encoders/stem``.
        appearance_channels: channels of the appearance map; 0 for the unconditional decoder of the
            CycleGAN ablation.
        width: channels at full size; 32 in the paper.
        out_channels: 3, or 4 with an opacity for the compositor.
        pose_channels: C of the drawn pose; None uses the input channels of ``pose_encoder``, or 1
            without a ``pose_encoder``.

    Shapes:
        drawn (B, C, H, W), appearance.image (B, D, H/8, W/8) or None -> (B, 3, H, W)
    Range:
        drawn [-1, 1]; output linear, mapped from the network's [-1, 1] to [0, 1]
    Source: keypointgan eq 1; keypointgan fig 18; imm sec 3
    Differs: 3 output channels where the table prints 32
    """

    reads: Ports = (
        Port("drawn", channels="pose_channels", stride=1, layout="map"),
        Port("appearance.image", channels="appearance_channels", stride=8, optional=True),
    )
    fills: Ports = (Port("image", channels="out_channels", stride=1),)

    def __init__(
        self,
        *,
        pose_encoder: Encoder | None = None,
        appearance_channels: int = 256,
        width: int = 32,
        out_channels: int = 3,
        pose_channels: int | None = None,
    ) -> None:
        super().__init__(out_channels)
        if pose_encoder is None:
            stem = ENCODERS.get("encoders/stem")
            pose_encoder = stem(in_channels=pose_channels or 1, width=width, out_channels=8 * width)
        if pose_encoder.out_channels is None:
            raise ValueError(
                "the pose_encoder must have an attribute out_channels, as encoders/stem does."
            )
        layers: list[nn.Module] = []
        inputs = pose_encoder.out_channels + appearance_channels
        for c in (8 * width, 4 * width, 2 * width):
            layers += [*conv_norm_relu(inputs, c), *conv_norm_relu(c, c), upsample2()]
            inputs = c
        layers += [*conv_norm_relu(inputs, width), Conv2d(width, out_channels, 3, padding=1)]
        self.climb = nn.Sequential(*layers)
        init_normal(self.climb)
        self.pose_encoder = pose_encoder

    @staticmethod
    def derive_arguments(sizes: Sizes) -> dict[str, Any]:
        """Let the pose encoder take the channels of the drawn pose."""
        channels = sizes.arguments["pose_channels"] or 1
        return {"pose_encoder.in_channels": channels} if channels > 1 else {}

    def forward(self, drawn: Tensor, appearance: Appearance | None = None) -> Tensor:
        x = need(as_encoding(self.pose_encoder(drawn)), "maps")
        if appearance is not None:
            x = torch.cat((x, need(appearance, "image")), dim=1)
        x = self.climb(x)
        return self._with_opacity((x + 1) / 2, x)
