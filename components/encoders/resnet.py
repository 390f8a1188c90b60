"""ResNet-18's convolutions: an image, or two, to maps of 1/32 of its size."""

from itertools import pairwise

from torch import Tensor, nn
from torch.nn import functional as F
from torchvision.models.resnet import BasicBlock

from components.layers.conv import Conv2d
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/resnet")
class Resnet(nn.Module):
    """Convolution 7x7, max pooling, and four levels of two residual blocks, never pretrained.

    Args:
        width: channels of the first level, doubled at each of the others; 64 in ResNet-18.
        in_channels: input channels; 6 for a concatenated image pair (``motions/background``).

    Shapes:
        (B, in_channels, H, W) -> Encoding with maps (B, 8 width, H / 32, W / 32), features
        (B, width, H / 4, W / 4)
    Source: tpsm sec 3
    """

    fills: Ports = (Port("maps", stride=32), "features")

    def __init__(self, *, width: int = 64, in_channels: int = 3) -> None:
        super().__init__()
        widths = [width, *(width * 2**i for i in range(4))]
        self.in_channels = in_channels
        self.out_channels = widths[-1]
        self.first = Conv2d(in_channels, width, 7, stride=2, padding=3, bias=False)
        self.norm = nn.BatchNorm2d(width)
        self.levels = nn.Sequential(
            *(
                _make_stage(a, b, stride=1 if i == 0 else 2)
                for i, (a, b) in enumerate(pairwise(widths))
            )
        )

    def forward(self, image: Tensor) -> Encoding:
        x = F.max_pool2d(F.relu(self.norm(self.first(image))), 3, stride=2, padding=1)
        return Encoding(maps=self.levels(x), features=x)


class _StridedConv1x1(nn.Conv2d):
    """A 1 x 1 convolution with stride 2; torch's own crashes on CPUs if there are few channels."""

    def forward(self, x: Tensor) -> Tensor:
        return super().forward(x[..., ::2, ::2])


def _make_stage(inputs: int, outputs: int, stride: int) -> nn.Sequential:
    """Return two residual blocks, the first with the stride."""
    skip = None
    if stride > 1:
        conv = _StridedConv1x1(inputs, outputs, 1, bias=False)
        skip = nn.Sequential(conv, nn.BatchNorm2d(outputs))
    return nn.Sequential(BasicBlock(inputs, outputs, stride, skip), BasicBlock(outputs, outputs))
