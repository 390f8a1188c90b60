"""The factorized model's pose encoder: an image to one map of logits per landmark."""

from collections.abc import Sequence
from typing import Any

from torch import Tensor, nn

from components.layers.blocks import init_xavier
from components.layers.networks.factorized_unet import factorized_unet
from registry.conditions import only_with
from registry.contract import Encoding
from registry.ports import Port, Ports, Sizes
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/unet")
@only_with("down_widths=None", lambda a: a.down_widths is None, "stem_width")
class UNet(nn.Module):
    """U-Net of four levels down and three up.

    Args:
        num_landmarks: K.
        stem_width: width of the first convolution, a quarter of its block's output; 6 in the
            official code.
        widths: widths of the decoder stages.
        down_widths: widths of the downsampling modules (one convolution and a pooling each):
            (64, 128, 256, 512) gives the U-Net of the paper's text. None gives that of the official
            code, sized by ``stem_width``.
        out_channels: alternative to ``num_landmarks``, for maps that are not landmark heatmaps.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, H/2, W/2), features (B, 4 stem_width, H/2, W/2) of
        the first block, or (B, down_widths[0], H, W) of the first module
    Range:
        input [0, 1], mapped to [-1, 1] inside; output logits
    Source: factorized eq 3; factorized sec A
    """

    fills: Ports = (Port("maps", channels="num_landmarks"), "features")

    def __init__(
        self,
        *,
        num_landmarks: int | None = None,
        stem_width: int = 6,
        widths: Sequence[int] = (512, 256, 128),
        down_widths: Sequence[int] | None = None,
        out_channels: int | None = None,
    ) -> None:
        super().__init__()
        if (num_landmarks is None) == (out_channels is None):
            raise ValueError("give either num_landmarks or out_channels, the number of its maps.")
        num_landmarks = num_landmarks or out_channels or 0
        self.net = factorized_unet(3, num_landmarks, widths, down_widths, stem_width, downs=4)
        init_xavier(self)

    @staticmethod
    def derive_arguments(sizes: Sizes) -> dict[str, Any]:
        """Unset ``num_landmarks`` if ``out_channels`` is given."""
        return {"num_landmarks": None} if sizes.arguments["out_channels"] else {}

    def forward(self, image: Tensor) -> Encoding:
        logits, features = self.net(2 * image - 1)
        return Encoding(maps=logits, features=features)
