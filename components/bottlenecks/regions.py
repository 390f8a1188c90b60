"""A bottleneck that divides the subject into regions, and describes each by an ellipse."""

import math

import torch
from torch import Tensor, nn

from components.ops.gaussians import MAX_EXPONENT, circular, moments
from components.ops.grid import at_least_float32
from components.ops.image.isotropic import aspect_ratio
from components.ops.regions import FOREGROUND, FOREGROUND_LOGIT, LOG_SHARES, SHADOW_LOGIT
from registry.contract import Landmarks
from registry.ports import Port, Ports, Sizes
from registry.roles import BOTTLENECKS

FIRST_LOGIT = -2.0  # foreground logit when all input maps are 0
# lower foreground probabilities count as 0, or the background would widen the ellipses
FAINT = 0.05
PIXEL_VARIANCE = 0.15  # added to each variance, in squared heatmap pixels; sets the minimum width
MIN_SCORE = 1e-6


def _count_maps(sizes: Sizes) -> tuple[int]:
    return (sizes.num_landmarks + sizes.arguments["shadow"],)


@BOTTLENECKS.register_module("bottlenecks/regions")
class Regions(nn.Module):
    """Assign each pixel to a landmark or to the background, and take the moments of each region.

    Unlike with a spatial softmax, a landmark can be absent, as when the subject is partly out of
    frame; its score is then near 0. Otherwise the score rises with the fraction of the ellipse that
    the region fills, to about 0.9.

    Args:
        shadow: if True, the encoder outputs one extra map for the subject's shadow. The shadow
            belongs to no landmark, but moves with the body.

    Shapes:
        maps (B, K, h, w) of logits -> Landmarks with xy, cov, score and prob (B, K, h, w), and in
        ``extra`` the subject's mask ``foreground`` (B, 1, h, w)
    Source: factorized sec 3
    Differs: the softmax runs over landmarks, and the mask comes from the image instead of the pose
    """

    reads: Ports = (Port("maps", channels=_count_maps, layout="map"),)
    fills = ("cov", "prob", "score")

    def __init__(self, *, shadow: bool = False) -> None:
        super().__init__()
        self.shadow = shadow

    def forward(self, maps: Tensor) -> Landmarks:
        maps = at_least_float32(maps).contiguous()
        extra = {}
        if self.shadow:
            maps, extra[SHADOW_LOGIT] = maps[:, :-1], maps[:, -1:] + 2 * FIRST_LOGIT
        total = maps.logsumexp(dim=1, keepdim=True)
        log_shares = (maps - total).clamp(min=-MAX_EXPONENT / 2)
        logit = total + (FIRST_LOGIT - math.log(maps.shape[1]))
        foreground = (logit.sigmoid() - FAINT).clamp(min=0) / (1 - FAINT)
        regions = log_shares.exp() * foreground + 1e-9
        pixels = regions.sum(dim=(2, 3))
        prob = regions / pixels[..., None, None]
        xy, cov = moments(prob)
        pixel_area = 4 / (maps.shape[2] * maps.shape[3])
        cov = cov + circular(xy, PIXEL_VARIANCE * pixel_area, aspect_ratio(maps))
        determinant = cov[..., 0, 0] * cov[..., 1, 1] - cov[..., 0, 1].square()
        ellipse_area = 4 * math.pi * determinant.clamp(min=1e-10).sqrt()
        score = torch.tanh(1.5 * pixels * pixel_area / ellipse_area).clamp(min=MIN_SCORE)
        extra |= {FOREGROUND: foreground, FOREGROUND_LOGIT: logit, LOG_SHARES: log_shares}
        return Landmarks(xy=xy, cov=cov, score=score, prob=prob, extra=extra)
