"""A backbone without weights: colours and edges at several scales."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from registry import ENCODERS
from registry.contract import Encoding


@ENCODERS.register_module("encoders/example/filter_bank")
class FilterBank(nn.Module):
    """The local means of each colour and of its two gradients, over windows of growing size.

    Args:
        stride: side of the patch that one position of the maps stands for, in pixels.
        num_scales: windows have a side of 1, 3, 5, ... patches.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, 9 * num_scales, H/stride, W/stride)
    """

    def __init__(self, *, stride: int = 8, num_scales: int = 3) -> None:
        super().__init__()
        self.stride, self.num_scales = stride, num_scales
        self.out_channels = 9 * num_scales  # what is built on a backbone needs to know this

    def forward(self, image: Tensor) -> Encoding:
        gradients = [self.stride * each for each in torch.gradient(image, dim=(-2, -1))]
        maps = F.avg_pool2d(torch.cat((image - 0.5, *gradients), dim=1), self.stride)
        scales = [F.avg_pool2d(maps, 2 * k + 1, 1, k) for k in range(self.num_scales)]
        return Encoding(maps=torch.cat(scales, dim=1))
