"""Alpha-blend the foreground over the source, from which the subject is removed by inpainting."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.networks.light_unet import LightUNet
from registry.contract import Layers
from registry.ports import Port, Ports
from registry.roles import COMPOSITORS


@COMPOSITORS.register_module("compositors/opacity")
class Opacity(nn.Module):
    """x = m x_fg + (1 - m) x_bg, with the mask m from the decoder.

    The background is the source, inpainted at half resolution by a small network that receives the
    source and its drawn landmarks.

    Args:
        num_landmarks: K.
        width: channels of the finest level of the inpainting network.
        masked: if False, the two layers are added, as in the factorized paper's row without a mask.
            The decoder's opacity is then unused.

    Shapes:
        foreground (B, 4, H, W), drawn (B, K, H/2, W/2), source (B, 3, H, W), source_drawn
        (B, K, H/2, W/2) -> image (B, 3, H, W), Layers
    Range:
        images and mask [0, 1]
    Source: none; a light alternative to ``compositors/mask_blend``, which has networks for the
        mask and the background. Landmarks get no gradient from the background
    """

    reads: Ports = (Port("drawn", channels="num_landmarks", layout="map"),)
    fills: tuple[str, ...] = ("mask",)
    in_channels = 4

    def __init__(self, *, num_landmarks: int, width: int = 8, masked: bool = True) -> None:
        super().__init__()
        self.masked = masked
        if not masked:
            self.fills = ()
        self.net = LightUNet(inputs=3 + num_landmarks, width=width, outputs=4)

    def forward(
        self, foreground: Tensor, drawn: Tensor, source: Tensor, source_drawn: Tensor
    ) -> tuple[Tensor, Layers]:
        colours, mask = foreground.split((3, 1), dim=1)
        resized = F.interpolate(source, source_drawn.shape[-2:], mode="area")
        inputs = torch.cat((2 * resized - 1, source_drawn.detach()), dim=1)
        predicted = F.interpolate(self.net(inputs)[0], source.shape[-2:], mode="bilinear").sigmoid()
        predicted = predicted.to(foreground)  # lerp does not mix dtypes
        inpainted, inpaint_mask = predicted.split((3, 1), dim=1)
        background = torch.lerp(source.to(foreground), inpainted, inpaint_mask)
        if not self.masked:  # the foreground must be able to darken a pixel as well
            return background + 2 * colours - 1, Layers(foreground=colours, background=background)
        image = torch.lerp(background, colours, mask)
        return image, Layers(foreground=colours, background=background, mask=mask)
