"""A dense motion in which pixels move with the landmarks near them."""

import math

import torch
from torch import Tensor, nn

from components.ops.grid import at_least_float32, plane
from registry import MOTIONS
from registry.contract import Landmarks, Motion


@MOTIONS.register_module("motions/example/nearby")
class Nearby(nn.Module):
    """Shift each pixel by a weighted mean of the shifts of the landmarks and a static background.

    Args:
        reach: the first value of the learned distance at which a landmark weighs as much as the
            background, in normalized coordinates.
        stride: side of the image divided by that of the grid.

    Shapes:
        source (B, 3, H, W), Landmarks of the driving image and of the source, with xy (B, K, 2)
        -> Motion with grid (B, h, w, 2) and weights (B, 1 + K, h, w)
    """

    fills = ("weights",)

    def __init__(self, *, reach: float = 0.25, stride: int = 2) -> None:
        super().__init__()
        self.log_reach = nn.Parameter(torch.tensor(math.log(reach)))
        self.stride = stride

    def forward(self, source: Tensor, landmarks: Landmarks, source_landmarks: Landmarks) -> Motion:
        xy = at_least_float32(landmarks.xy)[:, :, None, None]  # (B, K, 1, 1, 2)
        shifts = source_landmarks.xy[:, :, None, None] - xy
        height, width = source.shape[-2:]
        pixels = plane(height // self.stride, width // self.stride, like=xy)
        logits = 1 - ((pixels - xy) / self.log_reach.exp()).square().sum(dim=-1)
        weights = torch.cat((torch.zeros_like(logits[:, :1]), logits), dim=1).softmax(dim=1)
        # The grid says where in the source each pixel of the driving image comes from.
        grid = pixels + (weights[:, 1:, ..., None] * shifts).sum(dim=1)
        return Motion(grid=grid, weights=weights)
