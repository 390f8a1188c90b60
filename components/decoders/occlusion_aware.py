"""The first order motion model's generator: warps, masks and inpaints the source's features."""

from itertools import pairwise
from typing import Any

from torch import Tensor, nn
from torch.nn import functional as F

from components.decoders._base import WarpingDecoder
from components.layers.conv import Conv2d
from components.layers.networks.avgpool_hourglass import Down, Residual, Up
from components.ops.grid import at_least_float32
from components.ops.image.rescale import interpolate
from components.ops.warp import warp
from registry.contract import Motion, need
from registry.ports import Sizes
from registry.roles import DECODERS


@DECODERS.register_module("decoders/occlusion_aware")
class OcclusionAware(WarpingDecoder):
    """Downsample, warp the features and mask occlusions, apply residual blocks, upsample.

    Args:
        width: channels at image size, doubled at each level down.
        max_width: maximum channels of a level.
        num_down_blocks: number of levels; the sides of the image must be multiples of
            2^num_down_blocks.
        blocks: residual blocks on the warped features.
        align_corners: convention of the sampler.
        blend: use the warped source itself where it is visible, and let the network inpaint only
            the rest; a short run can then concentrate on motion.
        skips: at each upsampling level, blend in the warped encoder features where visible (MRAA).

    Shapes:
        source (B, 3, H, W), Motion with grid (B, h, w, 2), visibility (B, 1, h, w) or None
        -> (B, 3, H, W)
    Range:
        [0, 1]
    Source: fomm eq 8; fomm eq 9; fomm sec 3.2; fomm sec B
    Differs: ``blend`` and ``skips`` are MRAA's; FOMM's network generates every pixel
    """

    def __init__(
        self,
        *,
        width: int = 64,
        max_width: int = 512,
        num_down_blocks: int = 2,
        blocks: int = 6,
        align_corners: bool = False,
        blend: bool = False,
        skips: bool = False,
    ) -> None:
        super().__init__()
        widths = [min(max_width, width * 2**i) for i in range(num_down_blocks + 1)]
        self.first = Conv2d(3, width, 7, padding=3)
        self.norm = nn.BatchNorm2d(width)
        self.downs = nn.ModuleList(Down(a, b) for a, b in pairwise(widths))
        self.blocks = nn.Sequential(*(Residual(widths[-1]) for _ in range(blocks)))
        self.ups = nn.Sequential(*(Up(a, b) for a, b in pairwise(widths[::-1])))
        self.last = Conv2d(width, 3, 7, padding=3)
        self.align_corners = align_corners
        self.blend = blend
        self._skips = skips

    @staticmethod
    def derive_arguments(sizes: Sizes) -> dict[str, Any]:
        """Disable ``blend`` and ``skips`` if the motion has no visibility mask."""
        if "motion.visibility" in sizes.inputs:
            return {}
        return {"blend": False} | ({"skips": False} if sizes.arguments.get("skips") else {})

    def encode(self, source: Tensor) -> list[Tensor]:
        """Return the tensors to warp: features, and the image itself if ``blend``.

        Shapes:
            (B, 3, H, W) -> (B, C, H / 2^n, W / 2^n) for n down blocks, maybe (B, 3, H, W);
            with ``skips``, then the n larger levels, smallest first
        """
        x = F.relu(self.norm(self.first(source)))
        levels: list[Tensor] = []
        for down in self.downs:
            if self._skips:
                levels.insert(0, x)
            x = down(x)
        return [x, source, *levels] if self.blend else [x, *levels]

    def decode(self, features: list[Tensor], motion: Motion) -> Tensor:
        """Return the image decoded from warped features.

        Shapes:
            result of ``encode``, Motion -> (B, 3, H, W)
        """
        x = self.deform(features[0], motion)
        if motion.visibility is not None:
            x = x * interpolate(motion.visibility, x.shape[-2:])
        x = self.blocks(x)
        if self._skips:
            x = self._blend_visible(features[0], x, motion)
            for up, level in zip(self.ups, features[-len(self.ups) :]):
                x = self._blend_visible(level, up(x), motion)
        else:
            x = self.ups(x)
        inpainted = at_least_float32(self.last(x)).sigmoid()
        return self._blend_visible(features[1], inpainted, motion) if self.blend else inpainted

    def _blend_visible(self, source: Tensor, inpainted: Tensor, motion: Motion) -> Tensor:
        """Return the warped ``source`` (B, C, i, j) where it is visible, else ``inpainted``."""
        visibility = need(motion, "visibility")
        mask = interpolate(visibility, inpainted.shape[-2:])
        return mask * self.deform(source, motion) + (1 - mask) * inpainted

    def deform(self, source: Tensor, motion: Motion) -> Tensor:
        """Return an image or a map, warped but not inpainted.

        Shapes:
            (B, C, i, j), Motion -> (B, C, i, j)
        Source: lee eq 4
        """
        grid = interpolate(motion.grid.permute(0, 3, 1, 2), source.shape[-2:]).permute(0, 2, 3, 1)
        return warp(source, grid, align_corners=self.align_corners)
