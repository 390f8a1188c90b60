"""Least-squares GAN, the generator's side."""

from typing import Literal, cast

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/adversarial")
class Adversarial(nn.Module):
    """weight * mean over scales of mean (score of the generated sample - target)^2.

    Args:
        scores: field of the outputs that holds the critic's scores: ``pose_critic``,
            ``image_critic``, ``scene_critic``, or ``extra.NAME``.
        weight: loss weight; 10 in KeypointGAN, 1 in the factorized model.
        target: the score to aim for: 1 is that of real samples; 0.5 makes the critic maximally
            uncertain (DRNET).
        reduction: reduction over scales; the factorized model takes their sum.

    Source: keypointgan eq 6; factorized sec D; drnet sec 3
    Differs: as in the official code, adversarial and perceptual terms have the same weight (the
        paper writes 10 to 1)
    """

    def __init__(
        self,
        *,
        scores: str = "pose_critic",
        weight: float = 1.0,
        target: float = 1.0,
        reduction: Literal["mean", "sum"] = "mean",
    ) -> None:
        super().__init__()
        self.scores = scores
        self.weight = weight
        self.reduction = reduction
        self.target = target
        self.reads = (scores,)

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        scores = need(outputs, self.scores, "a pipeline with a prior or a critic, given data.prior")
        generated = map(at_least_float32, scores.generator)
        terms = [(score - self.target).square().mean() for score in generated]
        total = cast(Tensor, sum(terms))
        return self.weight * total / (len(terms) if self.reduction == "mean" else 1)
