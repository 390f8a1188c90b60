"""One appearance vector per landmark, reusing the pose encoder's features."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.conv import Conv2d
from components.ops.part_pooling import pool_parts
from registry.contract import Encoding, Pose, need
from registry.ports import Port, Ports
from registry.roles import ENCODERS

MIN_WEIGHT = 1e-30  # avoids division by zero for an empty map
MIN_POWER = 1e-34  # smaller powers would become denormal numbers, which are slow


@ENCODERS.register_module("encoders/landmark_features")
class LandmarkFeatures(nn.Module):
    """The pose encoder's features and the image, projected and averaged around each landmark.

    The average is weighted by a power of the landmark's heatmap, since limbs are thinner than the
    heatmap.

    Args:
        features: channels of the pose encoder's features.
        out_channels: D.
        sharpness: exponent applied to the heatmap.

    Shapes:
        image (B, 3, H, W), its Pose with features and drawn -> Encoding with codes
        (B, K, D)
    Source: none; a light alternative to ``encoders/part_appearance``, without a network
    """

    reads: Ports = (
        Port("encoding.features", channels="features"),
        Port("drawn", blank=0, layout="map"),
    )
    fills = ("codes",)
    needs_pose = True

    def __init__(
        self, *, features: int = 16, out_channels: int = 16, sharpness: float = 4.0
    ) -> None:
        super().__init__()
        self.project = Conv2d(features + 3, out_channels, 1)
        self.sharpness = sharpness

    def forward(self, image: Tensor, pose: Pose) -> Encoding:
        features = need(pose.encoding, "features", "encoders/light_unet")
        size = pose.drawn.shape[-2:]
        colours = 2 * F.interpolate(image, size, mode="area") - 1
        if features.shape[-2:] == size:
            projected = self.project(torch.cat((features, colours), dim=1))
            weight = pose.drawn**self.sharpness
        else:  # a backbone's features are coarser than the drawn maps
            projected = self._project_coarse(features, colours)
            floor = MIN_POWER ** (1 / max(self.sharpness, 1))
            weight = F.threshold(pose.drawn, floor, 0.0) ** self.sharpness
        weight = weight / weight.sum(dim=(-2, -1), keepdim=True).clamp_min(MIN_WEIGHT)
        return Encoding(codes=pool_parts(weight, projected, "sum"))

    def _project_coarse(self, features: Tensor, colours: Tensor) -> Tensor:
        """Apply ``project`` to upsampled features and colours, projecting before upsampling."""
        of_features, of_colours = self.project.weight.split((features.shape[1], 3), dim=1)
        coarse = F.conv2d(features, of_features, self.project.bias)
        enlarged = F.interpolate(coarse, colours.shape[-2:], mode="bilinear")
        return enlarged + F.conv2d(colours, of_colours)
