"""A decoder that only warps the source, without inpainting."""

from torch import Tensor

from components.decoders._base import WarpingDecoder
from registry.contract import Motion
from registry.roles import DECODERS


@DECODERS.register_module("decoders/moved")
class Moved(WarpingDecoder):
    """Warp the source with the motion's sampling grid; the decoder has no parameters.

    Shapes:
        source (B, 3, H, W), Motion with grid (B, h, w, 2) -> (B, 3, H, W)
    Range:
        that of the source
    Source: x2face sec 3; fabnet sec 3
    """

    def decode(self, features: Tensor, motion: Motion) -> Tensor:
        """Return the warped source."""
        return self.deform(features, motion)
