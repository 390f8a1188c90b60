"""A decoder from a pose vector and the source's feature maps to an image."""

from typing import Any

import torch
from torch import Tensor, nn

from components.layers.networks.vector_autoencoder import FromVector, map_widths
from components.ops.grid import at_least_float32
from registry.contract import Appearance, need
from registry.ports import Port, Ports
from registry.roles import DECODERS
from registry.testing.example_inputs import Example


@DECODERS.register_module("decoders/embedding")
class Embedding(nn.Module):
    """Upsample the pose and appearance vectors to an image, with skips from the source.

    Args:
        pose_channels: dimension of the pose vector; 2 K for ``rasterizers/coordinates``.
        appearance_channels: dimension of the source's vector; 0 to use its maps only (SVG).
        image_size, width: as in the ``encoders/embedding`` that encodes the source.

    Shapes:
        drawn (B, pose_channels, 1, 1), Appearance with image (B, appearance_channels, 1, 1) and
        levels -> (B, 3, H, W)
    Range:
        [0, 1]
    Source: drnet sec 3; svg sec 4
    """

    reads: Ports = (
        Port("drawn", channels="pose_channels", layout="vector"),
        Port("appearance.image", channels="appearance_channels", layout="vector"),
        Port("appearance.levels"),
    )
    fills: Ports = (Port("image", channels=3, stride=1),)

    def __init__(
        self, *, pose_channels: int, appearance_channels: int, image_size: int, width: int = 64
    ) -> None:
        super().__init__()
        self.input_channels = (pose_channels, appearance_channels)
        self.image_size = image_size
        self.width = width
        self.net = FromVector(
            size=pose_channels + appearance_channels,
            image_size=image_size,
            width=width,
            outputs=3,
            joined=True,
        )

    def forward(self, drawn: Tensor, appearance: Appearance | None) -> Tensor:
        levels = need(appearance, "levels")
        vector = drawn.to(levels[0].dtype)
        if self.input_channels[1]:
            vector = torch.cat((vector, need(appearance, "image")), dim=1)
        return at_least_float32(self.net(vector, levels)).sigmoid()

    def example(self, make: Example) -> tuple[Any, ...]:
        side = self.image_size
        width = self.width
        pose, content = (make.uniform(count, 1, 1, low=-1) for count in self.input_channels)
        levels = [
            make.uniform(c, side >> i, side >> i) for i, c in enumerate(map_widths(side, width), 1)
        ]
        return pose, Appearance(image=content, levels=tuple(levels))
