"""A rasterizer whose heatmaps have a sharp peak and long tails."""

import torch
from torch import Tensor, nn

from components.ops.grid import at_least_float32, plane
from registry import RASTERIZERS
from registry.contract import Landmarks
from registry.ports import Port, one_per_landmark


@RASTERIZERS.register_module("rasterizers/example/peaks")
class Peaks(nn.Module):
    """Draw each landmark as exp(-distance / radius).

    Args:
        image_size: side of the heatmaps, in pixels.
        radius: in normalized coordinates, in which an image is 2 wide.

    Shapes:
        Landmarks with xy (B, K, 2) -> heatmaps (B, K, H, W) in (0, 1]
    """

    fills = (Port("drawn", channels=one_per_landmark, blank=0),)

    def __init__(self, *, image_size: int, radius: float = 0.1) -> None:
        super().__init__()
        self.image_size = image_size
        self.radius = radius

    def forward(self, landmarks: Landmarks) -> Tensor:
        xy = at_least_float32(landmarks.xy)
        pixels = plane(self.image_size, self.image_size, like=xy)  # (H, W, 2)
        distances = (pixels - xy[:, :, None, None]).norm(dim=-1)
        return torch.exp(-distances / self.radius)
