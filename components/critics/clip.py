"""SAVP's critic of whole clips."""

from typing import Any

from torch import Tensor, nn
from torch.nn import functional as F
from torch.nn.utils import parametrize

from components.layers.conv import Conv2d
from components.layers.spectral_norm import SpectralNorm
from registry.contract import Judgement
from registry.ports import Port, Ports
from registry.roles import CRITICS
from registry.testing.example_inputs import Example


@CRITICS.register_module("critics/clip")
class Clip(nn.Module):
    """Spectrally normalised convolutions over space and time, then the mean score.

    Args:
        width: channels of the first layer; 32 in the official code.

    Shapes:
        clips (B, T, 3, H, W), T at least 2 -> Judgement with one score (B, 1)
    Range:
        input [0, 1], mapped to [-1, 1] inside; output linear (least squares)
    Source: savp sec 3
    Differs: the score is a mean over the last map; in the official code a linear layer reads it,
        which fixes the size of the clips
    """

    reads: Ports = (Port("frames"),)

    def __init__(self, *, width: int = 32) -> None:
        super().__init__()
        layers: list[nn.Module] = []
        channels = 3
        for outputs, stride in ((1, 1), (2, 2), (2, 1), (4, 2), (4, 1), (8, 2), (8, 1)):
            layers += [_Conv(channels, outputs * width, stride), nn.LeakyReLU(0.1)]
            channels = outputs * width
        self.layers = nn.Sequential(*layers, _Conv(channels, 1, 1))

    def forward(self, image: Tensor) -> Judgement:
        score = self.layers(2 * image.transpose(1, 2) - 1)
        return Judgement(scores=(score.mean(dim=(2, 3, 4)),))

    def example(self, make: Example) -> tuple[Any, ...]:
        return (make.clip(),)


class _Conv(nn.Module):
    """A convolution over time and space, with 4D weights that support channels_last.

    The 5D weights of ``nn.Conv3d`` do not support that format.
    """

    def __init__(self, inputs: int, outputs: int, stride: int) -> None:
        super().__init__()
        conv = Conv2d(3 * inputs, outputs, 3 if stride == 1 else 4)  # only to initialise weights
        self.weight, self.bias, self.stride = conv.weight, conv.bias, (1, stride, stride)
        parametrize.register_parametrization(self, "weight", SpectralNorm(self.weight))

    def forward(self, x: Tensor) -> Tensor:
        kernels = self.weight.contiguous().unflatten(1, (-1, 3))  # (C, inputs, 3, k, k)
        return F.conv3d(x, kernels, self.bias, self.stride, padding=1)
