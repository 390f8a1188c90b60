"""A landmark where its map and the places of other landmarks agree."""

from __future__ import annotations

import torch
from torch import Tensor, nn

from components.bottlenecks.peak import mean_near
from components.ops.confidence import LEAST
from components.ops.gaussians import spatial_softmax
from components.ops.grid import axis
from registry.contract import Landmarks
from registry.roles import BOTTLENECKS

FEWEST = 4  # poses that have both landmarks


@BOTTLENECKS.register_module("bottlenecks/pictorial")
class Pictorial(nn.Module):
    """Chooses among the peaks of a map by where surer landmarks are.

    Before training, it learns from the annotated poses how any two keypoints lie to each other.
    Then, each landmark has two partners that are surer than itself: the one that tells best how far
    left or right it is, and the one that tells best how high. A paw seen from the side is thus
    under the same paw seen from above. This is for pictures in which up is up. The landmark itself
    is the mean of the map near the chosen peak, as of ``bottlenecks/peak``.

    Args:
        num_landmarks: K, as many as there are annotated keypoints.
        radius: distance that counts as near a peak; the image is 2 wide.
        min_std: of the distance between two landmarks, added to the measured one.
        max_penalty: by how much a partner can lower a logit at most, as it may be wrong itself;
            with 0, landmarks are those of ``bottlenecks/peak``.

    Shapes:
        maps (B, K, h, w) of logits -> Landmarks with xy, score and prob (B, K, h, w)
    Range:
        scores in (0, 1]: how much of a map lies near the chosen peak
    Source: none. Related: pictorial structures (Felzenszwalb and Huttenlocher, 2005), which join
        parts in a fixed tree; here the more confident landmark leads in each image
    """

    fills = ("prob", "score")
    offset: Tensor
    precision: Tensor

    def __init__(
        self,
        *,
        num_landmarks: int,
        radius: float = 0.15,
        min_std: float = 0.04,
        max_penalty: float = 6.0,
    ) -> None:
        super().__init__()
        self.radius, self.min_std, self.max_penalty = radius, min_std, max_penalty
        # along x and y, of each landmark from each other one; precision 0: unknown
        self.register_buffer("offset", torch.zeros(2, num_landmarks, num_landmarks))
        self.register_buffer("precision", torch.zeros(2, num_landmarks, num_landmarks))

    def learn(self, poses: Tensor) -> None:
        """Learn how keypoints lie to each other.

        Shapes:
            poses (F, K, 2), NaN where a keypoint is missing
        """
        apart = poses.movedim(-1, 0)[..., None] - poses.movedim(-1, 0)[..., None, :]
        seen = apart.isfinite().sum(dim=1)
        offset = apart.nansum(dim=1) / seen.clamp_min(1)
        variance = (apart - offset[:, None]).square().nansum(dim=1) / (seen - 1).clamp_min(1)
        variance = (variance + self.min_std**2) * (1 + 1 / seen.clamp_min(1))
        self.offset.copy_(offset)
        self.precision.copy_(torch.where(seen >= FEWEST, 1 / variance, 0.0))

    def forward(self, maps: Tensor) -> Landmarks:
        maps = maps.contiguous()  # read twice
        prob = spatial_softmax(maps, 1.0)
        xy, share = mean_near(prob, prob.flatten(2).argmax(dim=-1), self.radius)
        if not self.max_penalty:
            return Landmarks(xy=xy, score=share.detach().clamp(LEAST, 1.0), prob=prob)
        surer = share[:, None, :] > share[..., None]  # (B, K, K): the last one
        missed = []
        for i, size in enumerate((maps.shape[-1], maps.shape[-2])):
            precision, partner = torch.where(surer, self.precision[i], 0.0).max(dim=-1)
            offset = self.offset[i].expand_as(surer).gather(2, partner[..., None])
            expected = xy[..., i].gather(1, partner)[..., None] + offset
            far = (axis(size, like=prob) - expected).square() * precision[..., None] / 2
            missed.append(far.clamp_max(self.max_penalty))
        total = maps.detach() - (missed[0][..., None, :] + missed[1][..., None])
        xy, share = mean_near(prob, total.flatten(2).argmax(dim=-1), self.radius)
        return Landmarks(xy=xy, score=share.detach().clamp(LEAST, 1.0), prob=prob)
