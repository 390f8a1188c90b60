"""TPSM's generator: features of every size are warped, masked where occluded, and inpainted."""

from itertools import pairwise

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.decoders._base import WarpingDecoder
from components.layers.conv import Conv2d
from components.layers.networks.avgpool_hourglass import Down, Residual, Up, make_norm
from components.ops.grid import at_least_float32
from components.ops.warp import warp
from components.rendering.relative_motion import resize_visibility
from registry.contract import Motion
from registry.ports import Port, Ports
from registry.roles import DECODERS


@DECODERS.register_module("decoders/inpainting")
class Inpainting(WarpingDecoder):
    """An encoder-decoder with warped skip connections, blended with the warped source.

    Args:
        width: channels at image size, doubled at each level down.
        max_width: maximum channels of a level.
        num_down_blocks: number of levels; the sides of the image must be multiples of
            2^num_down_blocks.
        align_corners: convention of the sampler and of resizing; True in the official code.

    Shapes:
        source (B, 3, H, W), Motion with grid (B, h, w, 2), visibility -> (B, 3, H, W)
    Range:
        [0, 1]
    Source: tpsm sec 3
    """

    reads: Ports = (Port("motion.visibility"), Port("motion.visibilities", optional=True))

    def __init__(
        self,
        *,
        width: int = 64,
        max_width: int = 512,
        num_down_blocks: int = 3,
        align_corners: bool = False,
    ) -> None:
        super().__init__()
        widths = [min(max_width, width * 2**i) for i in range(num_down_blocks + 1)]
        self.first = Conv2d(3, width, 7, padding=3)
        self.norm = make_norm("instance", width)
        self.downs = nn.ModuleList(Down(a, b, "instance") for a, b in pairwise(widths))
        # every level but the coarsest also receives warped skip features
        inputs = [widths[-1], *(2 * c for c in widths[-2:0:-1])]
        self.blocks = nn.ModuleList(Residual(c, "instance") for c in inputs for _ in range(2))
        self.ups = nn.ModuleList(Up(a, b, "instance") for a, b in zip(inputs, widths[-2::-1]))
        self.last = Conv2d(width, 3, 7, padding=3)
        self.align_corners = align_corners

    def encode(self, source: Tensor) -> list[Tensor]:
        """Return the tensors to warp: the source itself, and features from image size down.

        Shapes:
            (B, 3, H, W) -> (B, 3, H, W), then 1 + num_down_blocks of (B, C, H / 2^i, W / 2^i)
        """
        levels = [F.relu(self.norm(self.first(source)))]
        for down in self.downs:
            levels.append(down(levels[-1]))
        return [source, *levels]

    def decode(self, features: list[Tensor], motion: Motion) -> Tensor:
        """Return the image decoded from warped features.

        Shapes:
            result of ``encode``, Motion -> (B, 3, H, W)
        """
        source, *levels = features
        masks = [resize_visibility(motion, level, self.align_corners) for level in levels]
        finest, *skips, x = (
            self.deform(level, motion) * mask for level, mask in zip(levels, masks)
        )
        for i, up in enumerate(self.ups):
            x = up(self.blocks[2 * i + 1](self.blocks[2 * i](x)))
            if skips:
                x = torch.cat((x, skips.pop()), dim=1)
        occlusion = 1 - masks[0]
        inpainted = at_least_float32(self.last(occlusion * x + finest)).sigmoid()
        return occlusion * inpainted + masks[0] * self.deform(source, motion)

    def deform(self, source: Tensor, motion: Motion) -> Tensor:
        """Return an image or a map, warped but not inpainted.

        Shapes:
            (B, C, i, j), Motion -> (B, C, i, j)
        """
        grid = motion.grid.movedim(-1, 1)
        size = source.shape[-2:]
        if grid.shape[-2:] != size:
            grid = F.interpolate(grid, size=size, mode="bilinear", align_corners=self.align_corners)
        return warp(source, grid.movedim(1, -1), align_corners=self.align_corners)
