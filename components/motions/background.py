"""How the background moves between two images: one affine map for all of it."""

from typing import cast

import torch
from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry.contract import as_encoding, need
from registry.protocols import Encoder
from registry.roles import MOTIONS
from registry.testing.example_inputs import Example


@MOTIONS.register_module("motions/background")
class Background(nn.Module):
    """Both images, stacked to six channels -> encoder -> global average -> affine parameters.

    The initial motion is close to the identity.

    Args:
        encoder: must take six channels and have ``out_channels``; ``encoders/resnet`` in TPSM.

    Shapes:
        source (B, 3, H, W), driving (B, 3, H, W) -> affine map (B, 2, 3) from driving to source
    Source: tpsm sec 3; mraa sec 3
    Differs: weights of the last layer start near 0, in the official code at 0
    """

    def __init__(self, *, encoder: Encoder) -> None:
        super().__init__()
        if encoder.in_channels != 6 or encoder.out_channels is None:
            raise ValueError(
                "the encoder must read six channels and state its out_channels; use "
                "encoders/resnet with in_channels=6."
            )
        self.encoder = encoder
        self.head = nn.Linear(encoder.out_channels, 6)
        nn.init.normal_(self.head.weight, std=1e-4)
        with torch.no_grad():
            cast(Tensor, self.head.bias).copy_(torch.eye(2, 3).flatten())

    def forward(self, source: Tensor, driving: Tensor) -> Tensor:
        maps = need(as_encoding(self.encoder(torch.cat((source, driving), dim=1))), "maps")
        return at_least_float32(self.head(maps.mean(dim=(-2, -1)))).unflatten(1, (2, 3))

    def example(self, make: Example) -> tuple[Tensor, ...]:
        return make.image(), make.image()
