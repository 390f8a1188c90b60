"""The base of the decoders that draw an image, with an opacity if a compositor needs one."""

from __future__ import annotations

import torch
from torch import Tensor, nn

RGB = 3


class ImageDecoder(nn.Module):
    """Gives an image the opacity that the decoder was built for.

    Args:
        out_channels: 3, or 4 with an opacity.
    """

    out_channels = RGB

    def __init__(self, out_channels: int = RGB) -> None:
        super().__init__()
        self.out_channels = out_channels

    def _with_opacity(self, image: Tensor, logits: Tensor) -> Tensor:
        """Return an image (B, C, H, W) with the opacity of its logits, if built for one."""
        return with_opacity(image, logits) if self.out_channels > RGB else image


def with_opacity(image: Tensor, logits: Tensor) -> Tensor:
    """Return an image whose channels after the third, if any, are the sigmoid of their logits.

    Shapes:
        image and logits (B, C, H, W) -> (B, C, H, W)
    """
    if image.shape[1] <= 3:
        return image
    return torch.cat((image[:, :3], logits[:, 3:].sigmoid()), dim=1)
