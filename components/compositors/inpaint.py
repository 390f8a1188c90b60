"""Alpha-blend the foreground over the source, whose subject is inpainted from its surroundings."""

from typing import Literal

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.image.foreground_mask import dilate
from components.ops.image.inpaint import borrow_grain, push_pull
from components.ops.image.rescale import shrink
from registry.contract import Layers
from registry.ports import Port, Ports
from registry.roles import COMPOSITORS

MAX_FILL_SIZE = 128  # pixels; the fill is smooth, so more would only cost time


@COMPOSITORS.register_module("compositors/inpaint")
class Inpaint(nn.Module):
    """x = m x_fg + (1 - m) x_bg, where x_bg is the source without its subject; it has no weights.

    The hole to inpaint is the area of the source's drawn maps, so these should cover the subject.
    The hole is filled with the surrounding colours, without structure. This suits a plain
    background, or a subject that uncovers only a narrow strip of background.

    Args:
        margin: dilation of the hole, in pixels of the drawn maps. If positive, faint values also
            count as part of the hole, so that no outline of the subject remains.
        texture: in evaluation mode, add the fine texture from the left and right of the hole.
        hole: the region that ``pipelines/reconstruction`` removes: ``drawn`` for the area of the
            drawn maps, or ``foreground`` for the encoder's foreground mask.

    Shapes:
        foreground (B, 4, H, W), drawn, source (B or 1, 3, H, W), source_drawn (B or 1, C, h, w)
        -> image (B, 3, H, W), Layers
    Range:
        images, mask and drawn maps [0, 1]
    Source: none
    """

    reads: Ports = (Port("drawn", blank=0, layout="map"),)
    fills = ("mask",)
    in_channels = 4

    def __init__(
        self,
        *,
        margin: int = 0,
        texture: bool = False,
        hole: Literal["drawn", "foreground"] = "drawn",
    ) -> None:
        super().__init__()
        self.margin = margin
        self.texture = texture
        self.hole = hole

    def forward(
        self, foreground: Tensor, drawn: Tensor, source: Tensor, source_drawn: Tensor
    ) -> tuple[Tensor, Layers]:
        colours, mask = foreground.split((3, 1), dim=1)
        hole = source_drawn.amax(dim=1, keepdim=True).clamp(0, 1).to(source)
        unknown = hole
        if self.margin:  # a camera's sharpening leaves a halo, which must not colour the fill
            hole = dilate((4 * hole.detach() - 0.3).clamp(0, 1), self.margin)
            unknown = dilate(hole, 1)
        side = min(*hole.shape[-2:], MAX_FILL_SIZE)
        fill = push_pull(shrink(source, side), 1 - shrink(unknown, side))
        fill, hole = (F.interpolate(x, source.shape[-2:], mode="bilinear") for x in (fill, hole))
        if self.texture and not self.training:
            fill = fill + borrow_grain(source, 1 - unknown)
        background = torch.lerp(source, fill, hole).to(colours).expand_as(colours)
        image = torch.lerp(background, colours, mask)
        return image, Layers(foreground=colours, background=background, mask=mask)
