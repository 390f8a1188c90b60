"""A decoder that only warps the source, without inpainting."""

from torch import Tensor
from torch.nn import functional as F

from components.decoders._base import WarpingDecoder
from components.ops.grid import at_least_float32, plane
from components.ops.warp import warp
from registry.contract import Motion
from registry.roles import DECODERS


@DECODERS.register_module("decoders/moved")
class Moved(WarpingDecoder):
    """Sample the source where the motion points; it has no parameters.

    Shapes:
        source (B, 3, H, W), Motion with grid (B, h, w, 2) -> (B, 3, H, W)
    Range:
        that of the source
    Source: x2face sec 3; fabnet sec 3
    """

    def decode(self, features: Tensor, motion: Motion) -> Tensor:
        """Return the warped source."""
        return self.deform(features, motion)

    def deform(self, source: Tensor, motion: Motion) -> Tensor:
        """Return an image or a map, warped.

        Shapes:
            (B, C, i, j), Motion -> (B, C, i, j)
        """
        grid, (height, width) = at_least_float32(motion.grid), source.shape[2:]
        rows, columns = grid.shape[1:3]
        if (rows, columns) != (height, width):
            # interpolate displacements: absolute coordinates would be clamped at the border
            shifts = (grid - plane(rows, columns, like=grid)).movedim(-1, 1)
            shifts = F.interpolate(shifts, (height, width), mode="bilinear")
            grid = plane(height, width, like=grid) + shifts.movedim(1, -1)
        return warp(source, grid, padding="border")
