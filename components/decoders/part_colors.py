"""Fill each drawn map with its colour."""

from typing import Any

import torch
from torch import Tensor

from components.decoders._base import RGB, ImageDecoder
from components.ops.image.rescale import enlarge
from registry.contract import Appearance, need
from registry.image_size import ImageSize, as_pair
from registry.ports import Port, Ports
from registry.roles import DECODERS
from registry.testing.example_inputs import Example

MIN_COVER = 1e-3  # avoids division by zero at pixels that no map covers


@DECODERS.register_module("decoders/part_colors")
class PartColors(ImageDecoder):
    """Average the part colours, weighted by their maps; the sum of the maps is the opacity.

    The decoder has no weights, so it cannot memorise the appearance of the few people in a small
    dataset. Its images consist of flat colours, without texture.

    Args:
        image_size: side of the image, or (height, width).
        out_channels: 3, or 4 with the opacity for a compositor.

    Shapes:
        drawn (B, P, h, w), appearance.codes (B, P, 3) -> (B, 3 or 4, H, W)
    Range:
        drawn, codes and output [0, 1]
    Source: none
    """

    reads: Ports = (Port("drawn", blank=0, layout="map"), Port("appearance.codes", channels=RGB))
    fills: Ports = (Port("image", channels="out_channels", stride=1),)

    def __init__(self, *, image_size: ImageSize, out_channels: int = RGB) -> None:
        super().__init__(out_channels)
        self.size = as_pair(image_size)

    def forward(self, drawn: Tensor, appearance: Appearance | None) -> Tensor:
        colors = need(appearance, "codes", "encoders/part_colors (model.appearance_encoder)")
        cover = drawn.sum(dim=1, keepdim=True)
        image = torch.einsum("bpc,bphw->bchw", colors.to(drawn), drawn) / (cover + MIN_COVER)
        if self.out_channels > RGB:
            image = torch.cat((image, cover.clamp_max(1)), dim=1)
        return enlarge(image, self.size)

    def example(self, make: Example) -> tuple[Any, ...]:
        drawn = make.uniform(make.landmarks, make.height // 2, make.width // 2)
        return drawn, Appearance(codes=make.uniform(make.landmarks, RGB))
