"""Zhang et al.'s decoder: each pixel takes the descriptor of its landmark or the background."""

from typing import Any

import torch
from torch import Tensor

from components.decoders._base import ImageDecoder
from components.layers.networks.skip_hourglass import SkipHourglass
from registry.contract import Appearance, need
from registry.ports import Port, Ports
from registry.roles import DECODERS
from registry.testing.example_inputs import Example


@DECODERS.register_module("decoders/zhang")
class Zhang(ImageDecoder):
    """Spread the descriptors over the sharpest maps, concatenate all maps, apply an hourglass.

    Args:
        num_landmarks: K.
        levels: number of sets of maps, one per entry of ``deviations`` in rasterizers/shares.
        appearance_channels: D of the descriptors.
        width: channels of the hourglass at full size.
        out_channels: 3, or 4 with an opacity for the compositor.
        pose_channels: channels of the drawn pose; None for those of ``rasterizers/shares``.

    Shapes:
        drawn (B, levels (K + 1), H, W), appearance.codes (B, K + 1, D) -> (B, 3, H, W)
    Range:
        drawn [0, 1], of which the first K + 1 maps sum to 1; output [0, 1] by a sigmoid
    Source: zhang sec 3
    """

    reads: Ports = (
        Port("drawn", channels="pose_channels", stride=1, blank=0, layout="map"),
        Port("appearance.codes", channels="appearance_channels"),
    )
    fills: Ports = (Port("image", channels="out_channels", stride=1),)

    def __init__(
        self,
        *,
        num_landmarks: int,
        levels: int = 5,
        appearance_channels: int = 8,
        width: int = 32,
        out_channels: int = 3,
        pose_channels: int | None = None,
    ) -> None:
        super().__init__(out_channels)
        self.num_parts, self.levels = num_landmarks + 1, levels
        self.appearance_channels = appearance_channels
        inputs = (pose_channels or levels * self.num_parts) + appearance_channels
        self.net = SkipHourglass(inputs=inputs, width=width, outputs=out_channels)

    def forward(self, drawn: Tensor, appearance: Appearance) -> Tensor:
        codes = need(appearance, "codes", "encoders/region_appearance")
        descriptors = torch.einsum(
            "bkd,bkhw->bdhw", codes, drawn[:, : codes.shape[1]].to(codes.dtype)
        )
        return self.net(torch.cat((drawn.to(descriptors.dtype), descriptors), dim=1)).sigmoid()

    def example(self, make: Example) -> tuple[Any, ...]:
        codes = make.uniform(self.num_parts, self.appearance_channels, low=-1)
        return make.maps(self.levels * self.num_parts, stride=1), Appearance(codes=codes)
