"""IMM's renderer: from landmark maps and image features to an image."""

from typing import Any

import torch
from torch import Tensor, nn

from components.decoders._base import ImageDecoder
from components.layers.conv import Conv2d
from components.layers.tensorflow_parity import TfUpsample2, init_truncated, tf_conv_norm_relu
from components.ops.backend.memory_format import match_memory_format
from registry.contract import Appearance, need
from registry.ports import Port, Ports, Sizes
from registry.roles import DECODERS

PAPER_WHITE_LEVEL = 255.0


@DECODERS.register_module("decoders/imm")
class Imm(ImageDecoder):
    """Concatenate features and maps at 1/8 resolution, and upsample without skips.

    Args:
        num_landmarks: K.
        appearance_channels: channels of the appearance map.
        width: channels at full size; 32 in the paper.
        white_level: network output for white; 255 in the paper, but weights take long to grow that
            large, so use 1 in short runs.
        out_channels: 3, or 4 with an opacity for the compositor.

    Shapes:
        drawn (B, K, H/8, W/8), appearance.image (B, D, H/8, W/8) -> (B, 3, H, W)
    Range:
        output linear, mapped from the network's 0..``white_level`` to [0, 1]
    Source: imm sec 3
    Differs: as in the official code, the last convolution has 9 channels of which 3 are used, so
        that its checkpoints fit
    """

    reads: Ports = (
        Port("drawn", channels="num_landmarks", stride=8, layout="map"),
        Port("appearance.image", channels="appearance_channels", stride=8),
    )
    fills: Ports = (Port("image", channels="out_channels", stride=1),)

    def __init__(
        self,
        *,
        num_landmarks: int,
        appearance_channels: int = 256,
        width: int = 32,
        white_level: float = 255.0,
        out_channels: int = 3,
    ) -> None:
        super().__init__(out_channels)
        layers: list[nn.Module] = []
        inputs = appearance_channels + num_landmarks
        for c in (8 * width, 4 * width, 2 * width):
            layers += [*tf_conv_norm_relu(inputs, c), *tf_conv_norm_relu(c, c), TfUpsample2()]
            inputs = c
        layers += [*tf_conv_norm_relu(inputs, width), Conv2d(width, 9, 3, padding=1)]
        self.climb = nn.Sequential(*layers)
        self.white_level = white_level
        init_truncated(self)

    @staticmethod
    def derive_arguments(sizes: Sizes) -> dict[str, Any]:
        """Set ``white_level=1`` when replacing a decoder, whose schedule is too short for 255."""
        is_default = sizes.arguments["white_level"] == PAPER_WHITE_LEVEL
        return {"white_level": 1.0} if sizes.is_new and is_default else {}

    def forward(self, drawn: Tensor, appearance: Appearance | None = None) -> Tensor:
        features = need(appearance, "image", "an image encoder (model.appearance_encoder)")
        drawn = match_memory_format(drawn.to(features.dtype), features)
        x = self.climb(torch.cat((features, drawn), dim=1))
        x = x[:, : self.out_channels]
        return self._with_opacity(x / self.white_level, x)
