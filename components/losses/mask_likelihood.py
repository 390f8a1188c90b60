"""Attract selected landmarks to a masked region, such as moving hands."""

from collections.abc import Sequence

from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.backend.transfer import indices
from components.ops.gaussians import draw_round
from components.ops.grid import at_least_float32
from components.ops.image.rescale import resize
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES

MIN_MASS = 0.01  # down-weights a mask whose squared values sum to less, since it may be noise
# Added inside the logarithms, so that a pixel that no landmark explains does not dominate.
MIN_PROBABILITY = 1e-4
MIN_DRAWN = 5e-3


@LOSSES.register_module("losses/mask_likelihood")
class MaskLikelihood(nn.Module):
    """weight * mean over the mask's pixels of -log h - log g.

    h is the blurred mean of the selected landmarks' heatmaps, and g the mean of Gaussians at their
    positions. The first term attracts a landmark to a hand from any distance, and the second
    spreads the landmarks along the hand. Each pixel is weighted by the squared mask. Unlike with
    ``losses/on_moving``, each masked part needs a landmark, so the landmarks cannot all settle on
    one hand.

    Args:
        landmarks: indices of the landmarks to attract; None for all. A config with
            ``keypoint_names = "prior"`` may give their names.
        weight: loss weight.
        variance: variance of the Gaussians, in normalized coordinates.

    Shapes:
        landmarks.prob (B, K, h, w), landmarks.xy (B, K, 2), batch.mask (B, 1, H, W) -> scalar

    Raises:
        ValueError: ``landmarks`` is empty or names one that the model lacks, or ``variance`` is
            not positive.
    Source: none
    """

    reads = ("landmarks", "landmarks.prob", "batch.mask")

    def __init__(
        self,
        *,
        landmarks: Sequence[int | str] | None = None,
        weight: float = 0.05,
        variance: float = 0.01,
    ) -> None:
        super().__init__()
        if landmarks is not None and not landmarks:
            raise ValueError("landmarks is empty. Name at least one, or give None for all.")
        if not variance > 0:
            raise ValueError(f"variance={variance} must be above 0, such as 0.01.")
        self.landmarks = landmarks
        self.weight = weight
        self.variance = variance

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        landmarks = need(outputs, "landmarks")
        prob = self._select(need(landmarks, "prob"))
        xy = self._select(landmarks.xy)
        height, width = prob.shape[-2:]
        mask = need(batch, "mask", "transforms/flow_mask")
        shares = resize(at_least_float32(mask), (height, width)).square()
        shares = shares / (shares.sum(dim=(2, 3), keepdim=True) + MIN_MASS)

        heatmap = F.avg_pool2d(prob.mean(dim=1, keepdim=True), 3, stride=1, padding=1)
        drawn = draw_round(xy, self.variance, (height, width)).mean(dim=1, keepdim=True)
        log_likelihood = (heatmap + MIN_PROBABILITY).log() + (drawn + MIN_DRAWN).log()
        return -self.weight * (shares * log_likelihood).sum(dim=(2, 3)).mean()

    def _select(self, values: Tensor) -> Tensor:
        values = at_least_float32(values)
        if self.landmarks is None:
            return values
        count = values.shape[1]
        if not all(each in range(count) for each in self.landmarks):
            raise ValueError(f"landmarks={tuple(self.landmarks)} must be from 0 to {count - 1}.")
        return values[:, indices([int(each) for each in self.landmarks], values)]
