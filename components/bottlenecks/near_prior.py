"""Landmarks that are sought where the poses of a prior have their keypoints."""

import torch
from torch import Tensor

from components.bottlenecks.gaussian import Gaussian
from components.ops.grid import at_least_float32, plane
from registry.contract import Landmarks
from registry.ports import HEATMAPS, Ports
from registry.roles import BOTTLENECKS

MIN_DEVIATION = 0.05  # of a keypoint in the prior, whose poses may be aligned at it


@BOTTLENECKS.register_module("bottlenecks/near_prior")
class NearPrior(Gaussian):
    """``bottlenecks/gaussian``, on maps multiplied by a wide Gaussian around each keypoint.

    Pretrained features hardly tell a left wrist from a right one, but their usual places do. The
    pipeline takes these from ``data.prior`` before the first step. Without a prior, all places
    count the same.

    Args:
        num_landmarks: K.
        spread: the width of that Gaussian, in standard deviations of the keypoint in the prior.

    Shapes:
        maps (B, K, h, w) of logits -> Landmarks with xy, cov, score and prob (B, K, h, w)
    Range:
        as ``bottlenecks/gaussian``
    Source: none
    """

    reads: Ports = (HEATMAPS,)
    centres: Tensor
    inverse_widths: Tensor

    def __init__(self, *, num_landmarks: int, spread: float = 2.0) -> None:
        super().__init__()
        if not spread > 0:
            raise ValueError(f"spread={spread} must be above 0.")
        self.spread = spread
        self.register_buffer("centres", torch.zeros(num_landmarks, 2))
        self.register_buffer("inverse_widths", torch.zeros(num_landmarks, 2))

    @property
    def usual_pose(self) -> Tensor | None:
        """The prior's mean x and y of each keypoint, and the inverse of their variance (K, 3)."""
        if not self.inverse_widths.any():
            return None
        weights = self.spread**2 * self.inverse_widths.prod(dim=1, keepdim=True)
        return torch.cat((self.centres, weights), dim=1)

    def forward(self, maps: Tensor) -> Landmarks:
        maps = at_least_float32(maps)
        pixels = plane(maps.shape[-2], maps.shape[-1], like=maps)  # (h, w, 2)
        offsets = (pixels - self.centres[:, None, None]) * self.inverse_widths[:, None, None]
        return super().forward(maps - offsets.square().sum(dim=-1) / 2)

    def learn_prior_poses(self, poses: Tensor) -> None:
        """Take the mean and the standard deviation of the prior's poses (N, K, 2)."""
        deviation = poses.std(dim=0, correction=0).clamp_min(MIN_DEVIATION)
        self.centres.copy_(poses.mean(dim=0))
        self.inverse_widths.copy_(1 / (self.spread * deviation))
