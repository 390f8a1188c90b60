"""The factorized model's compositor: foreground over a background filled in from the source."""

from collections.abc import Sequence
from typing import cast

import torch
from torch import Tensor, nn

from components.layers.blocks import init_xavier
from components.layers.networks.factorized_unet import factorized_unet
from components.ops.grid import at_least_float32
from components.ops.image.rescale import interpolate
from registry.conditions import only_with
from registry.contract import Layers
from registry.ports import Port, Ports
from registry.roles import COMPOSITORS


@COMPOSITORS.register_module("compositors/mask_blend")
@only_with(
    "mask_down_widths=None or background_down_widths=None",
    lambda a: None in (a.mask_down_widths, a.background_down_widths),
    "stem_width",
)
class MaskBlend(nn.Module):
    """x = m x_fg + (1 - m) x_bg, x_bg = BackgroundNet((1 - m') x'), masks from the drawn maps.

    Args:
        num_landmarks: K.
        stem_width: width of the first convolution of both nets, a quarter of the block's output
            width.
        mask_widths: decoder widths of the mask net; with two stages the mask has half the
            resolution, with one a quarter, upsampled bilinearly.
        background_widths: decoder widths of the background net.
        mask_down_widths, background_down_widths: widths of the downsampling modules, (32, 32, 32)
            and (32, 64, 128), for the U-Nets of the paper's text; None for those of the official
            code, set by ``stem_width``.
        mask_bias: initial logit of the mask; 0.1 in the official code. Well below zero, the
            background net sees the whole source at first. Near zero, a region can stay masked in
            both images permanently: the source is hidden there, so its background never improves.
        residual: the background net corrects the visible source instead of regenerating it.

    Shapes:
        foreground (B, 3, H, W), drawn (B, K, H, W), source (B, 3, H, W), source_drawn (B, K, H, W)
        -> image (B, 3, H, W), Layers
    Range:
        images about [0, 1], may overshoot; mask (0, 1)
    Source: factorized eq 5; factorized eq 6; factorized eq 7
    Differs: the official code's low-resolution mask is a quarter, the paper's half; ``residual``
        and any ``mask_bias`` other than 0.1 are ours
    """

    reads: Ports = (Port("drawn", channels="num_landmarks", stride=1, layout="map"),)
    fills = ("mask",)

    def __init__(
        self,
        *,
        num_landmarks: int,
        stem_width: int = 32,
        mask_widths: Sequence[int] = (32, 32, 32),
        background_widths: Sequence[int] = (32, 64, 128),
        mask_down_widths: Sequence[int] | None = None,
        background_down_widths: Sequence[int] | None = None,
        mask_bias: float = 0.1,
        residual: bool = False,
    ) -> None:
        super().__init__()
        self.mask_net = factorized_unet(
            num_landmarks, 1, mask_widths, mask_down_widths, stem_width, downs=3
        )
        self.background_net = factorized_unet(
            3, 3, background_widths, background_down_widths, stem_width, downs=3
        )
        init_xavier(self)
        nn.init.constant_(cast(Tensor, self.mask_net.head.bias), mask_bias)
        self.residual = residual

    def forward(
        self, foreground: Tensor, drawn: Tensor, source: Tensor, source_drawn: Tensor
    ) -> tuple[Tensor, Layers]:
        # one call for both masks halves the kernel launches; results are equal, as the norm is per
        # image
        mask, source_mask = self.mask(torch.cat((drawn, source_drawn))).unflatten(0, (2, -1))
        # black is -1 in the network's range, so (1 - m') x' makes masked pixels grey
        visible = (1 - source_mask) * (2 * source - 1)
        background = self.background_net(visible)[0]
        if self.residual:
            background = background + visible
        background = (background + 1) / 2
        image = mask * foreground + (1 - mask) * background
        return image, Layers(foreground=foreground, background=background, mask=mask)

    def mask(self, drawn: Tensor) -> Tensor:
        """Return the foreground mask of drawn maps.

        Shapes:
            (B, K, H, W) -> (B, 1, H, W)
        """
        logits, _ = self.mask_net(drawn)
        return at_least_float32(interpolate(logits, drawn.shape[-2:])).sigmoid()
