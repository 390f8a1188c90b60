"""Landmarks at the heatmap peaks that agree with the positions of other landmarks."""

import torch
from torch import Tensor, nn

from components.ops.confidence import MIN_SCORE
from components.ops.gaussians import spatial_softmax
from components.ops.grid import axis
from components.ops.local_mean import find_peak, mean_around_peak
from registry.contract import Landmarks
from registry.ports import HEATMAPS, Ports
from registry.roles import BOTTLENECKS

MIN_POSES = 4  # annotated poses with both landmarks that are needed to estimate their offset


@BOTTLENECKS.register_module("bottlenecks/pictorial")
class Pictorial(nn.Module):
    """Choose among the peaks of a heatmap using the positions of more confident landmarks.

    Before training, it estimates the offset between every two keypoints from the annotated poses.
    Each landmark then gets two more confident partners: the one that best predicts its x
    coordinate, and the one that best predicts its y coordinate. A paw in a side view thus lines up
    with the same paw in a top view. This assumes images with a fixed orientation. The landmark is
    the mean position near the chosen peak, as in ``bottlenecks/peak``.

    Args:
        num_landmarks: K, as many as there are annotated keypoints.
        radius: radius of the window around a peak; the image is 2 wide.
        min_std: standard deviation added to the measured one of each offset.
        max_penalty: maximum by which a partner can lower a logit, since it may be wrong itself;
            with 0, landmarks are those of ``bottlenecks/peak``.

    Shapes:
        maps (B, K, h, w) of logits -> Landmarks with xy, score and prob (B, K, h, w)
    Range:
        scores in (0, 1]: the probability mass near the chosen peak
    Source: none. Related: pictorial structures (Felzenszwalb and Huttenlocher, 2005), which join
        parts in a fixed tree; here the more confident landmark leads in each image
    """

    reads: Ports = (HEATMAPS,)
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
        """Estimate the mean and precision of the offset between every two keypoints.

        Shapes:
            poses (F, K, 2), NaN where a keypoint is missing
        """
        differences = poses.movedim(-1, 0)[..., None] - poses.movedim(-1, 0)[..., None, :]
        counts = differences.isfinite().sum(dim=1)
        offset = differences.nansum(dim=1) / counts.clamp_min(1)
        sq_deviations = (differences - offset[:, None]).square()
        variance = sq_deviations.nansum(dim=1) / (counts - 1).clamp_min(1)
        variance = (variance + self.min_std**2) * (1 + 1 / counts.clamp_min(1))
        self.offset.copy_(offset)
        self.precision.copy_(torch.where(counts >= MIN_POSES, 1 / variance, 0.0))

    def forward(self, maps: Tensor) -> Landmarks:
        maps = maps.contiguous()  # read twice
        prob = spatial_softmax(maps, 1.0)
        xy, mass = mean_around_peak(prob, find_peak(prob), self.radius)
        if not self.max_penalty:
            return Landmarks(xy=xy, score=mass.detach().clamp(MIN_SCORE, 1.0), prob=prob)
        more_confident = mass[:, None, :] > mass[..., None]  # (B, landmark, partner)
        penalties = []
        for i, size in enumerate((maps.shape[-1], maps.shape[-2])):
            precision, partner = torch.where(more_confident, self.precision[i], 0.0).max(dim=-1)
            offset = self.offset[i].expand_as(more_confident).gather(2, partner[..., None])
            expected = xy[..., i].gather(1, partner)[..., None] + offset
            penalty = (axis(size, like=prob) - expected).square() * precision[..., None] / 2
            penalties.append(penalty.clamp_max(self.max_penalty))
        peak = find_peak(maps.detach() - penalties[0][..., None, :], row_penalty=penalties[1])
        xy, mass = mean_around_peak(prob, peak, self.radius)
        return Landmarks(xy=xy, score=mass.detach().clamp(MIN_SCORE, 1.0), prob=prob)
