"""BKinD's decoder: features of the source, and both poses drawn anew at every scale."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.conv import Conv2d
from components.ops.backend.memory_format import match_memory_format
from registry.contract import Appearance, need
from registry.roles import DECODERS

if TYPE_CHECKING:
    from registry.testing.example_inputs import Example

PEAK_VALUE = 1 / math.sqrt(2 * math.pi * 0.001)  # of the narrowest Gaussian in the official code


@DECODERS.register_module("decoders/pose_pyramid")
class PosePyramid(nn.Module):
    """Per scale: concatenate the maps of both poses, upsample by 2, and convolve twice.

    It also receives the source's landmarks, so it can inpaint the regions that they vacate.

    Args:
        num_landmarks: K.
        appearance_channels: D; 2048 for a ResNet50.
        widths: channels of the stages, coarse to fine; as many as ``rasterizers/gaussian_pyramid``
            draws scales.

    Shapes:
        drawn (B, S K, H/2, W/2) from that rasterizer, appearance.image (B, D, H/2^S, W/2^S) and
        appearance.drawn like drawn -> (B, 3, H, W)
    Range:
        output linear, mapped from the network's [0, 2] to [0, 1]
    Source: bkind sec 3
    """

    def __init__(
        self,
        *,
        num_landmarks: int,
        appearance_channels: int = 2048,
        widths: Sequence[int] = (1024, 512, 256, 128, 64),
    ) -> None:
        super().__init__()
        self.appearance_channels, self.num_landmarks = appearance_channels, num_landmarks
        self.stages = nn.ModuleList()
        inputs = appearance_channels
        for width in widths:
            layers = []
            for c in (inputs + 2 * num_landmarks, width):
                layers += [Conv2d(c, width, 3, padding=1, bias=False), nn.BatchNorm2d(width)]
                layers += [nn.ReLU()]
            self.stages.append(nn.Sequential(*layers))
            inputs = width
        self.last = Conv2d(inputs, 3, 1)

    def forward(self, drawn: Tensor, appearance: Appearance | None = None) -> Tensor:
        x = need(appearance, "image", "encoders/pose_features")
        source_drawn = need(appearance, "drawn", "an appearance encoder that needs the pose")
        scales = [
            PEAK_VALUE * maps.unflatten(1, (len(self.stages), -1)) for maps in (drawn, source_drawn)
        ]
        for i, stage in enumerate(self.stages):
            step = 2 ** (len(self.stages) - 1 - i)
            poses = [maps[:, i, :, ::step, ::step].to(x.dtype) for maps in scales]
            x = torch.cat((x, *(match_memory_format(pose, x) for pose in poses)), dim=1)
            x = stage(F.interpolate(x, scale_factor=2, mode="bilinear", align_corners=False))
        return self.last(x) / 2

    def example(self, make: Example) -> tuple[Any, ...]:
        depth = len(self.stages)
        drawn, source_drawn = (make.maps(depth * self.num_landmarks, stride=2) for _ in range(2))
        features = make.maps(self.appearance_channels, stride=2**depth)
        return drawn, Appearance(image=features, drawn=source_drawn)
