"""A small pose encoder for training on a CPU."""

from __future__ import annotations

import torch
from torch import Tensor, nn

from components.layers.networks.int8_unet import Int8UNet
from components.layers.networks.light_unet import LightUNet as Net
from components.ops.image.probe_image import make_probe_image, relative_error
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS
from registry.runtime.precision import INT8, with_forward

MAX_LOGIT_ERROR = 0.15  # relative; more means that the batch statistics do not describe the maps


@ENCODERS.register_module("encoders/light_unet")
class LightUNet(nn.Module):
    """U-Net whose finest maps have half the image's size.

    Args:
        num_landmarks: K.
        width: channels of the finest level.
        levels: number of further downsampling steps.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, H/2, W/2), features (B, width, H/2, W/2);
        H and W are multiples of 2 ** (levels + 1)
    Range:
        input [0, 1], mapped to [-1, 1] inside; output logits
    Source: none; a light alternative to ``encoders/unet``, which works at full resolution
    """

    fills: Ports = (Port("maps", channels="num_landmarks", stride=2), "features")

    def __init__(self, *, num_landmarks: int, width: int = 16, levels: int = 3) -> None:
        super().__init__()
        self.net = Net(inputs=3, width=width, outputs=num_landmarks, halve=True, levels=levels)

    def forward(self, image: Tensor) -> Encoding:
        logits, features = self.net(2 * image - 1)
        return Encoding(maps=logits, features=features)

    @torch.no_grad()
    def in_precision(self, precision: str) -> nn.Module | None:
        """Return a copy for inference in int8; None for bfloat16, or if int8 does not suit it."""
        if precision != INT8 or type(self) is not LightUNet:
            return None
        quantized = Int8UNet(self.net)
        side = 2 ** (len(self.net.down) + 3)
        probe = make_probe_image((side, side))
        if not relative_error(quantized(probe)[0], self.net(2 * probe - 1)[0]) <= MAX_LOGIT_ERROR:
            return None

        @torch.no_grad()
        def forward(image: Tensor) -> Encoding:
            logits, features, is_clipped = quantized(image)
            if is_clipped.any():
                logits[is_clipped], features[is_clipped] = self.net(2 * image[is_clipped] - 1)
            return Encoding(maps=logits, features=features)

        return with_forward(self, forward)
