"""Monkey-Net's dense motion: each pixel combines the landmarks' shifts and corrects them."""

from typing import Literal, cast

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.conv import Conv2d
from components.layers.networks.avgpool_hourglass import AvgpoolHourglass, fit_hourglass
from components.ops.gaussians import draw_gaussians, normalise
from components.ops.grid import Grid, at_least_float32, plane
from components.ops.warp import warp
from registry.contract import Landmarks, Motion, need
from registry.ports import Port, Ports
from registry.roles import MOTIONS


@MOTIONS.register_module("motions/monkeynet")
class MonkeyNet(nn.Module):
    """Combine the weighted shifts of all landmarks and a static background; add a residual flow.

    Initially the background has most of the weight, and nothing depends on the position.

    Args:
        num_landmarks: K.
        stride: subsampling stride of the source; the sides of the image must be
            multiples of stride * 2^depth.
        width: block expansion of the hourglass; 32 in the official code.
        max_width: maximum channels of a level.
        depth: number of levels of the hourglass.
        group_blocks: number of grouped convolutions before the hourglass, with one group per
            motion.
        normaliser: divisor of the drawn landmarks: a number, or ``sum`` for each map's own sum.
        grid: coordinate convention; ``corners`` in the official code.
        align_corners: convention of the sampler.

    Shapes:
        source (B, 3, H, W), Landmarks of driving, Landmarks of source, both with cov
        -> Motion with grid (B, h, w, 2), weights (B, K + 1, h, w), drawn (B, K, h, w);
        h = H / stride
    Source: monkeynet eq 2; monkeynet eq 3; monkeynet eq 4; monkeynet sec 3.3
    Differs: the official code's leaky ReLU after a ReLU, which changes nothing, is left out
    """

    reads: Ports = (Port("landmarks.cov"),)
    derive_arguments = staticmethod(fit_hourglass)
    fills = ("weights", "drawn")

    def __init__(
        self,
        *,
        num_landmarks: int,
        stride: int = 1,
        width: int = 32,
        max_width: int = 1024,
        depth: int = 5,
        group_blocks: int = 2,
        normaliser: float | Literal["sum"] = 100.0,
        grid: Grid = "half_pixel",
        align_corners: bool = False,
    ) -> None:
        super().__init__()
        self.stride = stride
        self.normaliser = normaliser
        self.grid = grid
        self.align_corners = align_corners
        num_motions = num_landmarks + 1
        inputs = 4 * num_motions  # for each, its map and the source shifted by it
        blocks = [
            (Conv2d(inputs, inputs, 1, groups=num_motions), nn.BatchNorm2d(inputs), nn.ReLU())
            for _ in range(group_blocks)
        ]
        self.groups = nn.Sequential(*(nn.Sequential(*block) for block in blocks))
        self.hourglass = AvgpoolHourglass(
            inputs=inputs, width=width, max_width=max_width, depth=depth
        )
        self.head = Conv2d(self.hourglass.channels, num_motions + 2, 3, padding=1)
        nn.init.zeros_(self.head.weight)
        bias = cast(Tensor, self.head.bias)
        nn.init.zeros_(bias)
        nn.init.constant_(bias[:1], 2.0)  # the background first

    def forward(self, source: Tensor, landmarks: Landmarks, source_landmarks: Landmarks) -> Motion:
        subsampled = source[..., :: self.stride, :: self.stride]
        height, width = subsampled.shape[-2:]
        drawn = self._draw(landmarks, subsampled) - self._draw(source_landmarks, subsampled)
        shifts = F.pad(source_landmarks.xy - landmarks.xy, (0, 0, 1, 0))  # 0 for the background
        shifts = at_least_float32(shifts)[:, :, None, None]  # (B, K + 1, 1, 1, 2)
        identity = plane(height, width, self.grid, shifts)
        # all warped copies in one tall image: the source itself is not copied
        warped = warp(
            subsampled, (identity + shifts).flatten(1, 2), align_corners=self.align_corners
        )
        warped = warped.unflatten(2, (-1, height))  # (B, 3, K + 1, h, w)
        heatmaps = F.pad(drawn, (0, 0, 0, 0, 1, 0))[:, None]
        inputs = torch.cat((heatmaps, warped), dim=1).transpose(1, 2).flatten(1, 2)
        output = at_least_float32(self.head(self.hourglass(self.groups(inputs))))
        weights = output[:, :-2].softmax(dim=1)
        flow = (weights[..., None] * shifts).sum(dim=1) + output[:, -2:].movedim(1, -1)
        return Motion(grid=identity + flow, weights=weights, drawn=drawn)

    def _draw(self, landmarks: Landmarks, like: Tensor) -> Tensor:
        cov = 2 * need(landmarks, "cov")
        height, width = like.shape[-2:]
        maps = draw_gaussians(landmarks.xy, cov, height, width, "exponential", self.grid)
        return normalise(maps, self.normaliser)
