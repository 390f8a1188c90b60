"""Zhang et al.'s descriptors: the appearance of each landmark and of the background."""

from typing import Any

import torch
from torch import Tensor, nn

from components.layers.networks.skip_hourglass import SkipHourglass
from components.ops.image.rescale import resize
from components.ops.part_pooling import pool_parts, regions
from registry.contract import Encoding, Pose, need
from registry.ports import Port, Ports
from registry.roles import ENCODERS
from registry.testing.example_inputs import Example


@ENCODERS.register_module("encoders/region_appearance")
class RegionAppearance(nn.Module):
    """Features of a separate hourglass, pooled under each detector map and projected per part.

    Args:
        num_landmarks: K.
        features: channels that are averaged.
        out_channels: D; 8 in the official code.
        width: channels of the hourglass at full size.

    Shapes:
        image (B, 3, H, W), its Pose with maps (B, K + 1, H, W) -> Encoding with codes (B, K + 1, D)
    Source: zhang sec 3
    """

    reads: Ports = (
        Port(
            "encoding.maps",
            channels=lambda sizes: (sizes.arguments["num_landmarks"] + 1,),
            layout="map",
        ),
    )
    fills = ("codes",)
    needs_pose = True

    def __init__(
        self,
        *,
        num_landmarks: int,
        features: int = 32,
        out_channels: int = 8,
        width: int = 32,
    ) -> None:
        super().__init__()
        self.net = SkipHourglass(inputs=3, width=width, outputs=features)
        num_parts = num_landmarks + 1
        self.weight = nn.Parameter(torch.randn(num_parts, features, out_channels) / features**0.5)
        self.bias = nn.Parameter(torch.zeros(num_parts, out_channels))

    def forward(self, image: Tensor, pose: Pose) -> Encoding:
        maps = regions(need(pose.encoding, "maps", "encoders/zhang"))
        features = resize(self.net(2 * image - 1), maps.shape[-2:])
        pooled = pool_parts(maps, features, "sum")  # (B, K + 1, features)
        return Encoding(codes=torch.einsum("bkf,kfd->bkd", pooled, self.weight) + self.bias)

    def example(self, make: Example) -> tuple[Any, ...]:
        maps = make.maps(len(self.bias), stride=1)
        drawn = make.maps(stride=1)
        return make.image(), Pose(
            encoding=Encoding(maps=maps), landmarks=make.points(), drawn=drawn
        )
