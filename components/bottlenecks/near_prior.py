"""A bottleneck that biases each landmark towards its keypoint's position in a pose prior."""

from dataclasses import replace

import torch
from torch import Tensor

from components.bottlenecks.gaussian import Gaussian
from components.ops.grid import at_least_float32, plane
from registry.contract import Landmarks
from registry.ports import HEATMAPS, Ports
from registry.roles import BOTTLENECKS

MIN_DEVIATION = 0.05  # minimum std of a keypoint; the prior's poses may be aligned on one

MODE_NOISE = 0.03  # std of landmark noise; principal components that vary less are mostly noise


@BOTTLENECKS.register_module("bottlenecks/near_prior")
class NearPrior(Gaussian):
    """``bottlenecks/gaussian``, on maps multiplied by a wide Gaussian around each keypoint.

    Pretrained features barely distinguish a left wrist from a right one, but their typical
    positions do. The pipeline estimates these positions from ``data.prior`` before the first step.
    Without a prior, all positions are weighted equally.

    Args:
        num_landmarks: K.
        spread: standard deviation of the Gaussian, as a multiple of the keypoint's in the prior.
        modes: if positive, the landmarks are projected onto this many principal components of the
            prior, at any translation, scale and rotation. Neighbours on a contour then stay
            aligned, as with KeypointGAN's regressor. Images must be square.

    Shapes:
        maps (B, K, h, w) of logits -> Landmarks with xy, cov, score and prob (B, K, h, w)
    Range:
        as ``bottlenecks/gaussian``
    Source: none
    """

    reads: Ports = (HEATMAPS,)
    centres: Tensor
    inverse_widths: Tensor
    projection: Tensor

    def __init__(self, *, num_landmarks: int, spread: float = 2.0, modes: int = 0) -> None:
        super().__init__()
        if not spread > 0:
            raise ValueError(f"spread={spread} must be above 0.")
        if not 0 <= modes < num_landmarks:
            raise ValueError(f"modes={modes} must be from 0 to {num_landmarks - 1}.")
        self.spread = spread
        self.modes = modes
        self.register_buffer("centres", torch.zeros(num_landmarks, 2))
        self.register_buffer("inverse_widths", torch.zeros(num_landmarks, 2))
        if modes:
            self.register_buffer("projection", torch.eye(2 * num_landmarks))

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
        landmarks = super().forward(maps - offsets.square().sum(dim=-1) / 2)
        if not self.modes:
            return landmarks
        with torch.autocast(maps.device.type, enabled=False):
            xy = landmarks.xy.flatten(1) @ self.projection.to(landmarks.xy)
        return replace(landmarks, xy=xy.view_as(landmarks.xy))

    def learn_prior_poses(self, poses: Tensor) -> None:
        """Store the mean, standard deviation and principal components of prior poses (N, K, 2)."""
        deviation = poses.std(dim=0, correction=0).clamp_min(MIN_DEVIATION)
        self.centres.copy_(poses.mean(dim=0))
        self.inverse_widths.copy_(1 / (self.spread * deviation))
        if self.modes:
            self.projection.copy_(_project_on_modes(poses, self.modes))


def _project_on_modes(poses: Tensor, count: int) -> Tensor:
    """Return the projection (2 K, 2 K) onto translations and the PCA modes of poses (N, K, 2).

    Points are treated as complex numbers, so the multiples of a mode include its rotations, and the
    poses need no alignment. Each mode is damped as by a Wiener filter.
    """
    points = torch.view_as_complex(poses.double().contiguous())
    _, values, modes = torch.linalg.svd(points - points.mean(dim=1, keepdim=True), False)
    variances = values[:, None].square() / len(poses)
    modes = modes * (variances / (variances + MODE_NOISE**2)).sqrt()
    shift = torch.ones_like(modes[:1]) / modes.shape[1] ** 0.5
    rows = torch.cat((shift, modes[:count]))
    basis = torch.view_as_real(torch.cat((rows, 1j * rows))).flatten(1)
    return basis.T @ basis
