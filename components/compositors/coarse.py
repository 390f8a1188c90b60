"""The factorized model's mask and background, from networks that suit a CPU."""

from typing import cast

import torch
from torch import Tensor, nn

from components.layers.blocks import conv_norm_relu
from components.layers.conv import Conv2d
from components.layers.networks.coarse_net import STRIDE, coarse_features
from components.ops.image.rescale import enlarge
from registry.contract import Layers
from registry.ports import Port, Ports
from registry.roles import COMPOSITORS

GREY = 0.5
# The mask starts high around the landmarks and low elsewhere; a start at 1/2 is slow to learn.
MASK_GAIN = 8.0
MASK_BIAS = -4.0


@COMPOSITORS.register_module("compositors/coarse")
class Coarse(nn.Module):
    """x = m x_fg + (1 - m) x_bg, x_bg = BackgroundNet((1 - m') x'), masks from the drawn maps.

    This is ``compositors/mask_blend`` with both networks at a quarter of the image's side.

    Args:
        num_landmarks: K.
        width: channels of both networks.
        use_mask: if False, the background comes from the whole source and is added to the
            foreground, as in ``compositors/add``.

    Shapes:
        foreground (B, 3, H, W), drawn (B, K, H/4, W/4), source (B, 3, H, W), source_drawn
        (B, K, H/4, W/4) -> image (B, 3, H, W), Layers
    Range:
        images about [0, 1], may overshoot; mask (0, 1)
    Source: factorized eq 5; factorized eq 6; factorized eq 7; factorized table 2
    Differs: the networks are far smaller, and have batch norm in place of instance norm
    """

    reads: Ports = (Port("drawn", channels="num_landmarks", stride=STRIDE, layout="map"),)
    fills: tuple[str, ...] = ("mask",)

    def __init__(self, *, num_landmarks: int, width: int = 16, use_mask: bool = True) -> None:
        super().__init__()
        self.background_net = nn.Sequential(coarse_features(width), Conv2d(width, 3, 1))
        self.mask_net: nn.Module | None = None
        if use_mask:
            head = Conv2d(width, 1, 1)
            nn.init.constant_(head.weight, MASK_GAIN / width)
            nn.init.constant_(cast(Tensor, head.bias), MASK_BIAS)
            self.mask_net = nn.Sequential(*conv_norm_relu(num_landmarks, width), head)
        else:
            self.fills = ()

    def forward(
        self, foreground: Tensor, drawn: Tensor, source: Tensor, source_drawn: Tensor
    ) -> tuple[Tensor, Layers]:
        if self.mask_net is None:
            background = self._draw_background(source - GREY)
            image = foreground + background - GREY
            return image, Layers(foreground=foreground, background=background)
        logits = self.mask_net(torch.cat((drawn, source_drawn)))
        masks = enlarge(logits, source.shape[-2:]).sigmoid()
        mask, source_mask = masks.unflatten(0, (2, -1))
        background = self._draw_background((1 - source_mask) * (source - GREY))
        image = mask * foreground + (1 - mask) * background
        return image, Layers(foreground=foreground, background=background, mask=mask)

    def _draw_background(self, visible: Tensor) -> Tensor:
        return GREY + enlarge(self.background_net(visible), visible.shape[-2:]) / 2
