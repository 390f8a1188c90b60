"""TPSM's dense motion: thin-plate splines through sets of landmarks, and their pixel weights."""

from functools import partial
from itertools import pairwise
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.conv import Conv2d
from components.layers.motion_dropout import MotionDropout
from components.layers.networks.avgpool_hourglass import AvgpoolHourglass, Up, fit_hourglass
from components.ops.affine import affine
from components.ops.gaussians import draw_round
from components.ops.grid import Grid, at_least_float32, plane
from components.ops.image.rescale import antialias_downsample
from components.ops.tps import fit
from components.ops.warp import warp
from registry.contract import Landmarks, Motion
from registry.ports import Sizes
from registry.roles import MOTIONS

MIN_PER_SET = 3  # fewer points do not determine an affine map
SPLINE_SMOOTHING = 0.01  # see `components.ops.tps.fit`


@MOTIONS.register_module("motions/thin_plate")
class ThinPlate(nn.Module):
    """Each set of landmarks moves its surroundings by one spline; an hourglass weights the splines.

    Args:
        num_landmarks: K; each ``per_set`` consecutive landmarks form a set.
        per_set: landmarks of a set.
        stride: downsampling factor, a power of 2; the sides of the image must be multiples of
            stride * 2^depth.
        width: block expansion of the hourglass.
        max_width: maximum channels of a level.
        depth: number of levels of the hourglass.
        variance: variance of the drawn landmarks.
        masks: number of visibility masks: 1, at the resolution of the motion; or several, the
            largest at image resolution and each further one half as large.
        dropout: probability of dropping a set's motion for an image in training.
        dropout_start: dropout probability in the first step, which then rises to ``dropout``.
        dropout_warmup: number of steps from ``dropout_start`` to ``dropout``.
        dropout_until: steps after which dropout is turned off; None: never.
        grid: coordinate convention; ``corners`` in the official code.
        align_corners: convention of the sampler; True in the official code.

    Shapes:
        source (B, 3, H, W), Landmarks of driving, Landmarks of source, affine map (B, 2, 3) of the
        background from driving to source or None if it is static
        -> Motion with grid (B, h, w, 2), weights (B, K / per_set + 1, h, w), visibility,
        visibilities, drawn (B, K, h, w); h = H / stride
    Source: tpsm sec 3
    Differs: as in the official code, splines pass near the landmarks, not through them
    """

    fills = ("weights", "visibility", "visibilities", "drawn")
    moves_background = True
    schedule_arguments = ("dropout_warmup", "dropout_until")

    def __init__(
        self,
        *,
        num_landmarks: int,
        per_set: int = 5,
        stride: int = 4,
        width: int = 64,
        max_width: int = 1024,
        depth: int = 5,
        variance: float = 0.01,
        masks: int = 4,
        dropout: float = 0.0,
        dropout_start: float = 0.0,
        dropout_warmup: int = 0,
        dropout_until: int | None = None,
        grid: Grid = "half_pixel",
        align_corners: bool = False,
    ) -> None:
        super().__init__()
        if num_landmarks % per_set:
            raise ValueError(f"num_landmarks={num_landmarks} must be a multiple of {per_set}.")
        num_ups = stride.bit_length() - 1 if masks > 1 else 0
        if masks > 1 and (stride != 2**num_ups or not num_ups < masks <= num_ups + depth):
            raise ValueError(
                f"masks={masks} does not fit stride={stride} and depth={depth}: the stride must be "
                f"a power of 2, and masks 1 or {num_ups + 1} to {num_ups + depth}."
            )
        self.per_set = per_set
        self.stride = stride
        self.variance = variance
        self.grid = grid
        self.align_corners = align_corners
        num_motions = num_landmarks // per_set + 1
        self.hourglass = AvgpoolHourglass(
            inputs=3 * num_motions + num_landmarks + 1,
            width=width,
            max_width=max_width,
            depth=depth,
            norm="instance",
        )
        self.mask = Conv2d(self.hourglass.channels, num_motions, 7, padding=3)
        self.share = MotionDropout(
            first=dropout_start, last=dropout, rise=dropout_warmup, until=dropout_until
        )
        up_widths = [self.hourglass.channels // 2**i for i in range(num_ups + 1)]
        self.ups = nn.ModuleList(Up(a, b, "instance") for a, b in pairwise(up_widths))
        widths = [*self.hourglass.level_channels, *up_widths[1:]][-masks:]
        self.occlusion = nn.ModuleList(Conv2d(c, 1, 7, padding=3) for c in widths)

    @staticmethod
    def derive_arguments(sizes: Sizes) -> dict[str, Any]:
        """Fit the hourglass to the image size, and divide the landmarks into equal sets."""
        count = sizes.arguments["num_landmarks"]
        divisors = [n for n in range(MIN_PER_SET, count + 1) if count % n == 0] or [count]
        per_set = min(divisors, key=lambda n: abs(n - sizes.arguments["per_set"]))
        arguments = {**fit_hourglass(sizes), "per_set": per_set}
        if sizes.is_new and "motion.visibilities" not in sizes.wanted:
            arguments["masks"] = 1
        return arguments

    def forward(
        self,
        source: Tensor,
        landmarks: Landmarks,
        source_landmarks: Landmarks,
        background: Tensor | None = None,
    ) -> Motion:
        downsampled = antialias_downsample(source, self.stride)
        height, width = downsampled.shape[-2:]
        draw = partial(draw_round, variance=self.variance, size=(height, width), grid=self.grid)
        drawn = draw(landmarks.xy) - draw(source_landmarks.xy)
        motions = self.motions(landmarks, source_landmarks, height, width, background)
        # all warped copies in one tall image: the source itself is not copied
        warped = warp(downsampled, motions.flatten(1, 2), align_corners=self.align_corners)
        warped = warped.unflatten(2, (-1, height)).transpose(1, 2)  # (B, M, 3, h, w)
        heatmaps = F.pad(drawn, (0, 0, 0, 0, 1, 0))  # nothing for the background
        inputs = torch.cat((heatmaps, warped.flatten(1, 2)), dim=1)
        levels = self.hourglass.levels(self.hourglass.down(inputs))
        weights = self.share(self.mask(levels[-1]))
        for up in self.ups:
            levels.append(up(levels[-1]))
        visibilities = tuple(
            at_least_float32(conv(level)).sigmoid()
            for conv, level in zip(self.occlusion, levels[-len(self.occlusion) :])
        )
        return Motion(
            grid=(weights[..., None] * motions).sum(dim=1),
            weights=weights,
            visibility=visibilities[-1 - len(self.ups)],  # of the grid's size
            visibilities=visibilities,
            drawn=drawn,
        )

    def motions(
        self,
        landmarks: Landmarks,
        source_landmarks: Landmarks,
        height: int,
        width: int,
        background: Tensor | None = None,
    ) -> Tensor:
        """Return the sampling grids of the background's motion and of each set's spline.

        Shapes:
            -> (B, K / per_set + 1, height, width, 2)
        Source: tpsm sec 3
        """
        driving, source = (
            at_least_float32(points.xy).unflatten(1, (-1, self.per_set)).flatten(0, 1)
            for points in (landmarks, source_landmarks)
        )
        with torch.autocast(driving.device.type, enabled=False):  # bfloat16 would be off by a pixel
            spline_grids = fit(driving, source, SPLINE_SMOOTHING).grid(height, width, self.grid)
        background_grid = plane(height, width, self.grid, spline_grids)
        background_grid = background_grid.expand(len(landmarks.xy), -1, -1, -1)
        if background is not None:
            background_grid = affine(background, background_grid)
        return torch.cat(
            (background_grid[:, None], spline_grids.unflatten(0, (len(background_grid), -1))), dim=1
        )
