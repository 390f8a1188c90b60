"""Monkey-Net's generator: a U-Net whose skip connections are all warped."""

from collections.abc import Sequence
from typing import Literal

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.decoders._base import WarpingDecoder
from components.layers.conv import Conv2d
from components.layers.networks.avgpool_hourglass import AvgpoolHourglass, Residual, fit_hourglass
from components.ops.grid import at_least_float32
from components.ops.warp import warp
from registry.contract import Motion, need
from registry.ports import Port, Ports
from registry.roles import DECODERS


@DECODERS.register_module("decoders/monkeynet")
class MonkeyNet(WarpingDecoder):
    """Encode the source; decode its warped features together with the landmarks' motion.

    Args:
        num_landmarks: K.
        width: block expansion of the U-Net; 32 in the official code.
        max_width: maximum channels of a level.
        depth: number of levels; the sides of the image must be multiples of 2^depth.
        blocks: residual blocks after the U-Net.
        resize: how motion and drawn landmarks are resized to a level; ``bilinear`` in the
            official VoxCeleb configuration.
        align_corners: convention of the sampler.

    Shapes:
        source (B, 3, H, W), Motion with grid (B, h, w, 2) and drawn (B, K, h, w) -> (B, 3, H, W)
    Range:
        [0, 1]
    Source: monkeynet fig 3; monkeynet sec 3.2
    """

    reads: Ports = (Port("motion.drawn", channels="num_landmarks"),)
    derive_arguments = staticmethod(fit_hourglass)

    def __init__(
        self,
        *,
        num_landmarks: int,
        width: int = 32,
        max_width: int = 1024,
        depth: int = 5,
        blocks: int = 4,
        resize: Literal["nearest", "bilinear"] = "nearest",
        align_corners: bool = False,
    ) -> None:
        super().__init__()
        self.resize, self.align_corners = resize, align_corners
        self.unet = AvgpoolHourglass(
            inputs=3, width=width, max_width=max_width, depth=depth, extra=num_landmarks
        )
        channels = self.unet.channels
        self.refine = nn.Sequential(*(Residual(channels) for _ in range(blocks)))
        self.last = Conv2d(channels, 3, 1)

    def encode(self, source: Tensor) -> list[Tensor]:
        """Return the features to warp, the source itself first.

        Shapes:
            (B, 3, H, W) -> 1 + depth of (B, C, H / 2^i, W / 2^i)
        """
        return self.unet.down(source)

    def decode(self, features: Sequence[Tensor], motion: Motion) -> Tensor:
        """Return the image decoded from warped features.

        Shapes:
            1 + depth of (B, C, H / 2^i, W / 2^i), Motion -> (B, 3, H, W)
        """
        drawn = need(motion, "drawn")
        skips = [
            torch.cat((self.deform(level, motion), self._resize_like(drawn, level)), dim=1)
            for level in features
        ]
        x = self.last(self.refine(self.unet.up(skips)))
        return at_least_float32(x).sigmoid()

    def deform(self, source: Tensor, motion: Motion) -> Tensor:
        """Return an image or a map, warped but not inpainted.

        Shapes:
            (B, C, i, j), Motion -> (B, C, i, j)
        """
        grid = self._resize_like(motion.grid.movedim(-1, 1), source).movedim(1, -1)
        return warp(source, grid, align_corners=self.align_corners)

    def _resize_like(self, image: Tensor, like: Tensor) -> Tensor:
        return F.interpolate(image, size=like.shape[-2:], mode=self.resize)
