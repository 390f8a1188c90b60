"""A U-Net for CPUs: most of its work is done on small maps."""

from itertools import pairwise

from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.blocks import conv_block, conv_norm_relu
from components.layers.conv import Conv2d


class LightUNet(nn.Module):
    """A U-Net with additive skip connections, with widths w, 2 w, 3 w ...

    Args:
        inputs: input channels.
        width: w, also the number of features.
        outputs: output channels.
        halve: use stride 2 in the first layer, so that no layer runs at full resolution.
        levels: number of further downsampling steps; add one per doubling of the image size to keep
            the relative receptive field.

    Shapes:
        (B, inputs, H, W) -> (B, outputs, h, w), features (B, width, h, w); h = H / 2 with ``halve``
    """

    def __init__(
        self, *, inputs: int, width: int, outputs: int, halve: bool = False, levels: int = 3
    ) -> None:
        super().__init__()
        kernel, stride = (5, 2) if halve else (3, 1)
        self.first = conv_block(inputs, width, kernel=kernel, stride=stride)
        widths = [width * factor for factor in range(1, levels + 2)]
        width_pairs = list(pairwise(widths))
        self.down = nn.ModuleList(
            nn.Sequential(*conv_norm_relu(a, b, stride=2), *conv_norm_relu(b, b))
            for a, b in width_pairs
        )
        self.before = nn.ModuleList(conv_block(b, a) for a, b in width_pairs)
        self.after = nn.ModuleList(conv_block(a, a) for a, _ in width_pairs)
        self.head = Conv2d(width, outputs, 3, padding=1)

    def forward(self, image: Tensor) -> tuple[Tensor, Tensor]:
        x, skips = self.first(image), []
        for down in self.down:
            skips.append(x)
            x = down(x)
        for before, after in zip(reversed(self.before), reversed(self.after)):
            x = after(F.interpolate(before(x), scale_factor=2, mode="nearest") + skips.pop())
        return self.head(x), x
