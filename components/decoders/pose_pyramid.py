"""BKinD's decoder: features of the source, and both poses drawn anew at every scale."""

import math
from collections.abc import Sequence
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.decoders._base import ImageDecoder
from components.layers.conv import Conv2d
from components.ops.backend.memory_format import match_memory_format
from components.ops.image.rescale import resize
from registry.contract import Appearance, need
from registry.ports import Port, Ports
from registry.roles import DECODERS
from registry.testing.example_inputs import Example

PEAK_VALUE = 1 / math.sqrt(2 * math.pi * 0.001)  # of the narrowest Gaussian in the official code


@DECODERS.register_module("decoders/pose_pyramid")
class PosePyramid(ImageDecoder):
    """Per scale: concatenate the maps of both poses, upsample by 2, and convolve twice.

    The decoder also receives the source's landmarks, so it can inpaint the regions they vacate.

    Args:
        num_landmarks: K.
        appearance_channels: D; 2048 for a ResNet50.
        widths: channels of the stages, coarse to fine; as many as ``rasterizers/gaussian_pyramid``
            draws scales.
        out_channels: 3, or 4 with an opacity for the compositor.
        pose_channels: channels of the drawn pose; None for those of
            ``rasterizers/gaussian_pyramid``.

    Shapes:
        drawn (B, S K, H/2, W/2) from ``rasterizers/gaussian_pyramid``, appearance.image
        (B, D, H/2^S, W/2^S) and appearance.drawn like drawn -> (B, 3, H, W)
    Range:
        output linear, mapped from the network's [0, 2] to [0, 1]
    Source: bkind sec 3
    """

    reads: Ports = (
        Port("drawn", channels="pose_channels", stride=2, blank=0, layout="map"),
        Port("appearance.image", channels="appearance_channels"),
        Port("appearance.drawn"),
    )
    fills: Ports = (Port("image", channels="out_channels", stride=1),)

    def __init__(
        self,
        *,
        num_landmarks: int,
        appearance_channels: int = 2048,
        widths: Sequence[int] = (1024, 512, 256, 128, 64),
        out_channels: int = 3,
        pose_channels: int | None = None,
    ) -> None:
        super().__init__(out_channels)
        self.appearance_channels = appearance_channels
        self.num_landmarks = num_landmarks
        self.stages = nn.ModuleList()
        inputs = appearance_channels
        is_pyramid = pose_channels in (None, len(widths) * num_landmarks)
        maps_per_scale = num_landmarks if is_pyramid else pose_channels or 0
        for width in widths:
            layers = []
            for c in (inputs + 2 * maps_per_scale, width):
                layers += [Conv2d(c, width, 3, padding=1, bias=False), nn.BatchNorm2d(width)]
                layers += [nn.ReLU()]
            self.stages.append(nn.Sequential(*layers))
            inputs = width
        self.last = Conv2d(inputs, out_channels, 1)

    def forward(self, drawn: Tensor, appearance: Appearance | None = None) -> Tensor:
        x = need(appearance, "image", "encoders/pose_features")
        source_drawn = need(appearance, "drawn")
        for i, stage in enumerate(self.stages):
            poses = [self._select_scale(maps, i).to(x.dtype) for maps in (drawn, source_drawn)]
            x = resize(x, poses[0].shape[-2:])
            x = torch.cat((x, *(match_memory_format(pose, x) for pose in poses)), dim=1)
            x = stage(F.interpolate(x, scale_factor=2, mode="bilinear"))
        x = self.last(x)
        return self._with_opacity(x / 2, x)

    def _select_scale(self, drawn: Tensor, index: int) -> Tensor:
        """Return the pose maps for one stage; a single-scale drawing is pooled to that size."""
        step = 2 ** (len(self.stages) - 1 - index)
        if drawn.shape[1] != len(self.stages) * self.num_landmarks:
            return PEAK_VALUE * F.avg_pool2d(drawn, step, ceil_mode=True)
        return PEAK_VALUE * drawn.unflatten(1, (len(self.stages), -1))[:, index, :, ::step, ::step]

    def example(self, make: Example) -> tuple[Any, ...]:
        depth = len(self.stages)
        drawn, source_drawn = (make.maps(depth * self.num_landmarks, stride=2) for _ in range(2))
        features = make.maps(self.appearance_channels, stride=2**depth)
        return drawn, Appearance(image=features, drawn=source_drawn)
