"""A few learned masks, such as those of skin, hair and shirt, drawn from the landmarks alone."""

import torch
from torch import Tensor, nn

from components.layers.blocks import conv_norm_relu
from components.layers.conv import Conv2d
from components.ops.grid import at_least_float32
from registry.contract import Landmarks
from registry.ports import Port, Ports
from registry.protocols import Rasterizer
from registry.roles import RASTERIZERS

DIRECT_GAIN = 3.0  # lets a landmark's neighbourhood be assigned to a part within a few steps
BACKGROUND_LOGIT = 4.0  # background logit far from all landmarks; negated at a landmark


@RASTERIZERS.register_module("rasterizers/part_masks")
class PartMasks(nn.Module):
    """A small network segments the maps of ``rasterizer`` into parts and background.

    Initially, the background is wherever those maps are empty; it has no output channel. With
    ``decoders/part_colors``, an image can be reconstructed only if the landmarks locate its parts.

    Args:
        rasterizer: draws the landmarks as maps that are 0 where they are empty.
        num_landmarks: K.
        num_parts: P.
        width: channels of the network.

    Shapes:
        Landmarks with xy (B, K, 2) -> (B, P, h, w), at the size of the maps of ``rasterizer``
    Range:
        [0, 1]; their sum is the subject's mask

    Raises:
        ValueError: ``rasterizer`` does not draw maps that are 0 where they are empty.
    Source: factorized eq 5
    Differs: the paper's network gives one mask, and belongs to the compositor
    """

    fills: Ports = (Port("drawn", channels="num_parts", blank=0),)

    def __init__(
        self, *, rasterizer: Rasterizer, num_landmarks: int, num_parts: int = 5, width: int = 32
    ) -> None:
        super().__init__()
        with torch.no_grad():
            drawn = rasterizer(Landmarks(xy=torch.zeros(1, num_landmarks, 2)))
        if rasterizer.blank != 0 or min(drawn.shape[-2:]) < 2:
            raise ValueError(
                "its rasterizer must draw maps that are 0 where they are empty, as "
                "rasterizers/gaussian and rasterizers/limbs do."
            )
        self.rasterizer = rasterizer
        num_masks = num_parts + 1
        self.direct = Conv2d(drawn.shape[1], num_masks, 1)
        self.net = nn.Sequential(
            *conv_norm_relu(drawn.shape[1], width, stride=2),
            *conv_norm_relu(width, width),
            Conv2d(width, 4 * num_masks, 3, padding=1),
            nn.PixelShuffle(2),
        )

    def forward(self, landmarks: Landmarks) -> Tensor:
        drawn = self.rasterizer(landmarks).to(self.direct.weight.dtype)
        height, width = drawn.shape[-2:]
        logits = self.net(drawn)[..., :height, :width] + DIRECT_GAIN * self.direct(drawn)
        background, parts = at_least_float32(logits).tensor_split([1], dim=1)
        background = background + BACKGROUND_LOGIT * (1 - 2 * drawn.amax(dim=1, keepdim=True))
        return torch.cat((background, parts), dim=1).softmax(dim=1)[:, 1:]

    def edges(self) -> Tensor | None:
        """Return the limbs of the wrapped rasterizer."""
        return self.rasterizer.edges()
