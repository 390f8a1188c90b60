"""The hourglass of Zhang et al., with convolutions on every level and skip connection."""

from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.blocks import conv_norm_relu
from components.layers.conv import Conv2d


def conv_stack(count: int, inputs: int, outputs: int) -> nn.Sequential:
    """Return ``count`` convolutions, each with batch norm and ReLU.

    Shapes:
        (B, inputs, H, W) -> (B, outputs, H, W)
    Source: zhang sec 3
    """
    widths = [inputs, *(outputs,) * (count - 1)]
    return nn.Sequential(*(layer for w in widths for layer in conv_norm_relu(w, outputs)))


class SkipHourglass(nn.Module):
    """Four levels of two convolutions with pooling, and three convolutions on each skip.

    Args:
        inputs: input channels.
        width: channels at full size; lower levels have twice as many.
        outputs: channels of the last 1x1 convolution.

    Shapes:
        (B, inputs, H, W) -> (B, outputs, H, W)
    Source: zhang sec 3
    Differs: the decoder has two convolutions per level, added to the skip's output; the official
        decoder's code was not available
    """

    def __init__(self, *, inputs: int, width: int, outputs: int) -> None:
        super().__init__()
        widths = (width, 2 * width, 2 * width, 2 * width)
        in_widths = (inputs, *widths)
        self.downs = nn.ModuleList(conv_stack(2, a, w) for a, w in zip(in_widths, widths))
        self.across = nn.ModuleList(conv_stack(3, w, w) for w in widths[:-1])
        self.ups = nn.ModuleList(conv_stack(2, b, w) for b, w in zip(widths[1:], widths))
        self.head = Conv2d(widths[0], outputs, 1)

    def forward(self, x: Tensor) -> Tensor:
        """Return maps as large as the input, of any range."""
        return self.head(self.features(x))

    def features(self, x: Tensor) -> Tensor:
        """Return what the last convolution reads, (B, width, H, W)."""
        first, *others = self.downs
        skips = [first(x)]
        for down in others:
            skips.append(down(F.max_pool2d(skips[-1], 2)))
        x = skips.pop()
        for skip, across, up in reversed(list(zip(skips, self.across, self.ups))):
            x = F.interpolate(x, skip.shape[-2:], mode="bilinear")
            x = up(x) + across(skip)
        return x
