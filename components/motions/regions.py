"""Motion that takes each region of the subject to its new ellipse; it has no parameters."""

from dataclasses import replace
from typing import Any

import torch
from torch import Tensor, nn

from components.ops.affine import inverse, product, sqrt_spd
from components.ops.gaussians import circular, mahalanobis
from components.ops.grid import at_least_float32, plane
from components.ops.image.foreground_mask import dilate
from components.ops.image.rescale import shrink
from components.ops.regions import FOREGROUND, find_shadow, weighted_mean, weighted_median
from components.ops.warp import warp
from registry.contract import Landmarks, Motion, need
from registry.ports import Port, Ports
from registry.roles import MOTIONS
from registry.testing.example_inputs import Example

UNSEEN_COLOUR = 0.2  # grey level of a subject that is absent from the source
BLUR_VARIANCE = 3e-4  # added to both ellipses, so that a thin one is not stretched without bound


@MOTIONS.register_module("motions/regions")
class Regions(nn.Module):
    """Give two motions of the subject: one that follows each landmark, and one of the whole body.

    The per-landmark motion blends the affine maps between the landmarks' ellipses. The body motion
    is a translation, which keeps rigid parts sharp. A landmark that is absent from the source
    follows the translation, and gets the subject's mean colour. Driving landmarks without a
    covariance or a score use those of the source.

    Shapes:
        source (B, 3, H, W), Landmarks of driving, Landmarks of source from ``bottlenecks/regions``
        -> Motion with grids (B, 2, h, w, 2), drawn (B, K, h, w) and, in ``extra``, ``masks``
        (B, 3, h, w), the source's mask under both motions and unmoved, ``colours``
        (B, 3, h, w), the mean colour of each region at its new place, and ``shadow``
        (B, 1, h, w), the mask of the source's shadow under the translation
    Source: none; the affine maps are those of mraa sec 3
    """

    reads: Ports = (
        Port(f"landmarks.extra.{FOREGROUND}"),
        Port("landmarks.cov"),
    )
    fills = ("grids", "drawn")

    def forward(self, source: Tensor, landmarks: Landmarks, source_landmarks: Landmarks) -> Motion:
        with torch.autocast(source.device.type, enabled=False):
            return self._estimate(at_least_float32(source), landmarks, source_landmarks)

    def _estimate(self, source: Tensor, driving: Landmarks, origin: Landmarks) -> Motion:
        mask = need(origin, f"extra.{FOREGROUND}", "bottlenecks/regions").detach()
        height, width = mask.shape[-2:]
        xy = at_least_float32(driving.xy)
        source_cov = need(origin, "cov")
        source_score = need(origin, "score")[..., None]
        cov = source_cov if driving.cov is None else driving.cov
        score = source_score if driving.score is None else driving.score[..., None]

        shifts = origin.xy - xy
        body = weighted_median(shifts, (score * source_score).detach().square() + 1e-6)
        is_seen = (3 * source_score).clamp(max=1)
        shifts = torch.lerp(body, shifts, is_seen)
        slopes = product(_square_root(source_cov), inverse(_square_root(cov))) - circular(xy, 1.0)
        slopes = slopes * is_seen[..., None]
        offsets = shifts - (slopes * xy[..., None, :]).sum(dim=-1)

        distance = mahalanobis(xy, cov, height, width, "half_pixel") / 4
        # heavy-tailed weights, so that the motion is also defined outside the subject
        weights = (score * (1 + distance.flatten(2)).pow(-3)) + 1e-12
        values = torch.cat((slopes.flatten(2), offsets, _mean_colours(source, origin)), dim=-1)
        blended = (values.mT @ weights) / weights.sum(dim=1, keepdim=True)
        slope, offset, colours = blended.unflatten(2, (height, width)).split((4, 2, 3), dim=1)
        coords = plane(height, width, like=xy)
        flow = (slope.unflatten(1, (2, 2)) * coords.movedim(-1, 0)).sum(dim=2) + offset
        grids = torch.stack((coords + flow.movedim(1, -1), coords + body[:, None]), dim=1)
        masks = warp(mask, grids.detach().flatten(1, 2)).unflatten(2, (2, height))[:, 0]
        shadow = warp(dilate(find_shadow(origin.extra), 1), grids[:, 1].detach())
        return Motion(
            grid=grids[:, 0],
            grids=grids,
            drawn=score[..., None] * (-distance.clamp(max=15)).exp(),
            extra={"masks": torch.cat((masks, mask), dim=1), "colours": colours, "shadow": shadow},
        )

    def example(self, make: Example) -> tuple[Any, ...]:
        prob = make.uniform(make.landmarks, 8, 8) / 32
        source = replace(make.points(), prob=prob, extra={FOREGROUND: make.uniform(1, 8, 8)})
        return make.image(), make.points(), source


def _mean_colours(image: Tensor, landmarks: Landmarks) -> Tensor:
    """Return the mean colour (B, K, 3) of each region; for an absent one, that of the subject."""
    prob = need(landmarks, "prob").detach()
    colours = prob.flatten(2) @ shrink(image, prob.shape[-2:]).flatten(2).mT
    is_seen = (10 * need(landmarks, "score").detach()[..., None]).clamp(max=1)
    unseen = torch.full_like(colours[:, :1], UNSEEN_COLOUR)
    mean = torch.lerp(unseen, weighted_mean(colours, is_seen), is_seen.amax(dim=1, keepdim=True))
    return torch.lerp(mean, colours, is_seen)


def _square_root(cov: Tensor) -> Tensor:
    """Return the symmetric square roots of covariances (B, K, 2, 2), after a slight blur."""
    return sqrt_spd(at_least_float32(cov) + BLUR_VARIANCE * circular(cov[..., 0], 1.0))
