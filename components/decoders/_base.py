"""The base of the decoders that draw an image, with an opacity if a compositor needs one."""

from __future__ import annotations

from functools import cached_property

from torch import Tensor, nn

from components.ops.image.opacity import with_opacity

RGB = 3


class ImageDecoder(nn.Module):
    """Keeps the channels that a decoder was built with apart from those that a subclass gives.

    Args:
        out_channels: 3, or 4 with an opacity.
        default: that of the constructor. It leaves the class's own ``out_channels`` as it is, with
            which a subclass may announce an opacity that it adds itself.
    """

    out_channels = RGB

    def __init__(self, out_channels: int = RGB, default: int = RGB) -> None:
        super().__init__()
        self._num_channels = out_channels
        if out_channels != default:
            self.out_channels = out_channels

    @cached_property
    def _num_channels(self) -> int:  # for pickles of earlier releases
        return int(vars(self).get("out_channels", RGB))

    def _with_opacity(self, image: Tensor, logits: Tensor) -> Tensor:
        """Return an image (B, C, H, W) with the opacity of its logits, if built for one."""
        return with_opacity(image, logits) if self._num_channels > RGB else image
