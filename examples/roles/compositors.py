"""A compositor whose mask follows from the drawn landmarks."""

import torch
from torch import Tensor, nn

from registry import COMPOSITORS
from registry.contract import Layers
from registry.ports import Port


@COMPOSITORS.register_module("compositors/example/blend")
class Blend(nn.Module):
    """Cut the subject out of the source, inpaint the hole, and blend the foreground over that.

    Args:
        width: channels of the inpainting network.

    Shapes:
        foreground (B, 3, H, W), drawn (B, C, H, W), source (B, 3, H, W), source_drawn (B, C, H, W)
        -> image (B, 3, H, W), Layers with mask (B, 1, H, W)
    """

    # With this port, both drawings arrive at the size of the image, and are 0 where they are empty.
    reads = (Port("drawn", stride=1, blank=0),)
    fills = ("mask",)

    def __init__(self, *, width: int = 16) -> None:
        super().__init__()
        self.to_mask = nn.Conv2d(1, 1, 7, padding=3)
        self.inpaint = nn.Sequential(
            nn.Conv2d(4, width, 5, padding=4, dilation=2),
            nn.ReLU(),
            nn.Conv2d(width, 3, 5, padding=8, dilation=4),
            nn.Sigmoid(),
        )

    def find_mask(self, drawn: Tensor) -> Tensor:
        """Return the mask (B, 1, H, W) of a drawing (B, C, H, W); 1 is the subject."""
        return self.to_mask(drawn.amax(dim=1, keepdim=True)).sigmoid()

    def forward(
        self, foreground: Tensor, drawn: Tensor, source: Tensor, source_drawn: Tensor
    ) -> tuple[Tensor, Layers]:
        hole = self.find_mask(source_drawn)
        visible = (1 - hole) * source
        background = visible + hole * self.inpaint(torch.cat((visible, hole), dim=1))
        mask = self.find_mask(drawn)
        image = mask * foreground + (1 - mask) * background
        return image, Layers(foreground=foreground, background=background, mask=mask)
