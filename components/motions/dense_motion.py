"""The first order motion model's dense motion: local affine motions and their pixel weights."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.conv import Conv2d
from components.layers.motion_dropout import MotionDropout
from components.layers.networks.avgpool_hourglass import AvgpoolHourglass, fit_hourglass
from components.ops.affine import inverse, local_similarity, product, region_transform
from components.ops.gaussians import draw_gaussians, draw_round
from components.ops.grid import Grid, at_least_float32, axis, plane
from components.ops.image.isotropic import (
    covariance_to_isotropic,
    linear_from_isotropic,
    to_isotropic,
)
from components.ops.image.rescale import antialias_downsample
from components.ops.warp import warp
from registry.conditions import only_with
from registry.contract import Landmarks, Motion
from registry.roles import MOTIONS


@MOTIONS.register_module("motions/dense_motion")
@only_with("dropout", lambda a: a.dropout, "dropout_until")
class DenseMotion(nn.Module):
    """Combine the motions of all landmarks and of a static background with an hourglass's weights.

    Args:
        num_landmarks: K.
        stride: downsampling factor; the sides of the image must be multiples of stride *
            2^depth.
        width: block expansion of the hourglass; 64 in the official code.
        max_width: maximum channels of a level.
        depth: number of levels of the hourglass.
        variance: variance of the drawn landmarks.
        occlusion: also predict which pixels are occluded in the source.
        dropout: probability of dropping a landmark's motion for an image in training, so that
            each landmark must move its own part (TPSM).
        dropout_until: steps after which dropout is turned off; None: never.
        radius: if positive, estimate each landmark's rotation from its neighbours within this
            distance; 0 uses the landmark's own affine map or covariance.
        prior_std: standard deviation of a Gaussian prior on each landmark's motion weight. Before
            training, the background dominates beyond twice this distance. With 0, all weights start
            equal.
        grid: coordinate convention; ``corners`` in the official code.
        align_corners: convention of the sampler.
        draw_regions: draw landmarks with their own covariance, if any, instead of ``variance``
            (MRAA).

    Shapes:
        source (B, 3, H, W), Landmarks of driving, Landmarks of source, affine map (B, 2, 3) of the
        background from driving to source or None if it is static
        -> Motion with grid (B, h, w, 2), weights (B, K + 1, h, w), visibility (B, 1, h, w) or
        None, drawn (B, K, h, w); h = H / stride
    Source: fomm eq 4; fomm eq 6; fomm eq 7; fomm sec 3.2; fomm sec B
    """

    derive_arguments = staticmethod(fit_hourglass)
    fills = ("weights", "visibility", "drawn")
    moves_background = True
    schedule_arguments = ("dropout_until",)

    def __init__(
        self,
        *,
        num_landmarks: int,
        stride: int = 4,
        width: int = 64,
        max_width: int = 1024,
        depth: int = 5,
        variance: float = 0.01,
        occlusion: bool = True,
        dropout: float = 0.0,
        dropout_until: int | None = None,
        radius: float = 0.0,
        prior_std: float = 0.0,
        grid: Grid = "half_pixel",
        align_corners: bool = False,
        draw_regions: bool = False,
    ) -> None:
        super().__init__()
        self._draw_regions = draw_regions
        self.stride = stride
        self.variance = variance
        self.radius = radius
        self.prior_std = prior_std
        self.grid = grid
        self.align_corners = align_corners
        self.hourglass = AvgpoolHourglass(
            inputs=4 * (num_landmarks + 1), width=width, max_width=max_width, depth=depth
        )
        self.mask = Conv2d(self.hourglass.channels, num_landmarks + 1, 7, padding=3)
        self.occlusion = Conv2d(self.hourglass.channels, 1, 7, padding=3) if occlusion else None
        self.share: nn.Module = (
            MotionDropout(first=dropout, last=dropout, until=dropout_until)
            if dropout
            else nn.Softmax(dim=1)
        )

    def forward(
        self,
        source: Tensor,
        landmarks: Landmarks,
        source_landmarks: Landmarks,
        background: Tensor | None = None,
    ) -> Motion:
        downsampled = antialias_downsample(source, self.stride)
        height, width = downsampled.shape[-2:]
        drawn = self._draw(landmarks, downsampled) - self._draw(source_landmarks, downsampled)
        motions = local_motions(
            landmarks, source_landmarks, height, width, self.grid, background, self.radius
        )
        # all warped copies in one tall image: the source itself is not copied
        warped = warp(downsampled, motions.flatten(1, 2), align_corners=self.align_corners)
        warped = warped.unflatten(2, (-1, height))  # (B, 3, K + 1, h, w)
        heatmaps = F.pad(drawn, (0, 0, 0, 0, 1, 0))  # nothing for the background
        inputs = torch.cat((heatmaps[:, None], warped), dim=1).transpose(1, 2)
        features = self.hourglass(inputs.flatten(1, 2))
        logits = at_least_float32(self.mask(features))
        if self.prior_std:
            logits = logits + self._distance_prior(landmarks.xy, height, width)
        weights = self.share(logits)
        visibility = None
        if self.occlusion is not None:
            visibility = at_least_float32(self.occlusion(features)).sigmoid()
        grid = (weights[..., None] * motions).sum(dim=1)
        return Motion(grid=grid, weights=weights, visibility=visibility, drawn=drawn)

    def _distance_prior(self, xy: Tensor, height: int, width: int) -> Tensor:
        """Return logits (B, K + 1, h, w): -d^2 / (2 prior_std^2), and -2 for the background."""
        coords = plane(height, width, self.grid, xy)
        offsets = coords - at_least_float32(xy)[:, :, None, None]
        sq_distance = to_isotropic(offsets, int(width) / int(height)).square().sum(dim=-1)
        # exp(-20) is practically 0; below exp(-87), denormals make a CPU up to 60 times slower
        logits = (-sq_distance / (2 * self.prior_std**2)).clamp(min=-20.0)
        return F.pad(logits, (0, 0, 0, 0, 1, 0), value=-2.0)

    def _draw(self, landmarks: Landmarks, like: Tensor) -> Tensor:
        if not self._draw_regions or landmarks.cov is None:
            return draw_round(landmarks.xy, self.variance, like.shape[-2:], self.grid)
        height, width = like.shape[-2:]
        return draw_gaussians(
            landmarks.xy, 2 * landmarks.cov, height, width, "exponential", self.grid
        )


def local_motions(
    landmarks: Landmarks,
    source_landmarks: Landmarks,
    height: int,
    width: int,
    grid: Grid,
    background: Tensor | None = None,
    radius: float = 0.0,
) -> Tensor:
    """Return the sampling grids of the background's motion and of each landmark's motion.

    T_k(z) = p_k^S + J_k^S (J_k^D)^-1 (z - p_k^D), D driving, S source. Landmarks without affine
    maps rotate and stretch with their covariances, and only translate if they have neither. If
    ``radius`` is positive, rotation and scale come from the neighbours within that distance. The
    background is static, or moves by the affine map ``background`` (B, 2, 3).

    Shapes:
        -> (B, K + 1, height, width, 2)
    Source: fomm eq 4; lee eq 1; lee eq 2; lee eq 3; mraa sec 3
    Differs: Lee et al. print the inverse in equation 1 as an index, and the whole product of
        equation 2 in place of J_k in equation 3
    """
    xy, source_xy = at_least_float32(landmarks.xy), at_least_float32(source_landmarks.xy)
    aspect = int(width) / int(height)  # in a trace, sizes are tensors
    if radius:
        similarity = local_similarity(
            to_isotropic(xy, aspect), to_isotropic(source_xy, aspect), radius
        )
        linear: Tensor | None = linear_from_isotropic(similarity, aspect)
    else:
        linear = _linear_part(landmarks, source_landmarks, aspect)
    identity = torch.eye(2, 3, dtype=xy.dtype, device=xy.device).expand(xy.shape[0], -1, -1)
    if linear is None:
        linear = identity[:, None, :, :2].expand(-1, xy.shape[1], -1, -1)
    shift = source_xy - (linear * xy[:, :, None]).sum(dim=-1)
    background_map = identity if background is None else background.to(xy)
    affine_maps = torch.cat(
        (background_map[:, None], torch.cat((linear, shift[..., None]), dim=-1)), dim=1
    )
    # evaluate all affine maps as a row term plus a column term, with x and y in separate planes
    coefficients = affine_maps.transpose(1, 2)[..., None, None]
    coef_x, coef_y, offset = coefficients.unbind(3)  # (B, 2, K + 1, 1, 1)
    planes = (offset + coef_x * axis(width, grid, xy)) + coef_y * axis(height, grid, xy)[:, None]
    return planes.movedim(1, -1)


def _linear_part(landmarks: Landmarks, source_landmarks: Landmarks, aspect: float) -> Tensor | None:
    """Return the linear part (B, K, 2, 2) of each landmark's motion, from driving to source."""
    if landmarks.affine is not None and source_landmarks.affine is not None:
        return product(source_landmarks.affine, inverse(landmarks.affine))
    if landmarks.cov is not None and source_landmarks.cov is not None:
        cov = covariance_to_isotropic(landmarks.cov, aspect)
        source_cov = covariance_to_isotropic(source_landmarks.cov, aspect)
        return linear_from_isotropic(region_transform(cov, source_cov), aspect)
    return None
