"""Teach a student the mask of its subject, and whether that is there and mirrored."""

from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES

PRODUCER, PROVIDER = "pipelines/student", "datasets/subject_views (data.train)"
CLASSIFIERS = ("presence", "mirrored")
# the field of the batch that teaches each of the logits
TRUTHS = {"mask": "finder_mask", **{name: f"extra.{name}" for name in CLASSIFIERS}}


@LOSSES.register_module("losses/subject")
class Subject(nn.Module):
    """weight * (cross-entropy of the mask + presence * those of its two classifiers).

    These say whether the subject is there, and whether it is mirrored. A negative target is
    unknown, and costs nothing.

    Args:
        weight: loss weight.
        presence: weight of the second term.

    Shapes:
        outputs.extra.mask_logits, batch.finder_mask (B, 1, H, W); outputs.extra.presence_logits,
        mirrored_logits, batch.extra.presence, mirrored (B,) -> scalar
    Source: none
    """

    reads = (
        *(f"extra.{name}_logits" for name in TRUTHS),
        *(f"batch.{truth}" for truth in TRUTHS.values()),
    )

    def __init__(self, *, weight: float = 1.0, presence: float = 0.1) -> None:
        super().__init__()
        self.weight, self.presence = weight, presence

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        mask, presence, mirrored = (
            _cross_entropy(
                need(outputs, f"extra.{name}_logits", PRODUCER), need(batch, truth, PROVIDER)
            )
            for name, truth in TRUTHS.items()
        )
        return self.weight * (mask + self.presence * (presence + mirrored))

    def example(self, example: Any) -> tuple[Outputs, Batch]:
        """Return inputs for ``registry.check``."""
        logits = {f"{name}_logits": example.uniform() for name in CLASSIFIERS}
        logits["mask_logits"] = example.uniform(1, 8, 8)
        mask, *truths = (
            torch.ones_like(logits[f"{n}_logits"].detach()) for n in ("mask", *CLASSIFIERS)
        )
        return Outputs(extra=logits), Batch(finder_mask=mask, extra=dict(zip(CLASSIFIERS, truths)))


def _cross_entropy(logits: Tensor, target: Tensor) -> Tensor:
    logits = at_least_float32(logits)
    target = target.detach().to(logits)
    errors = F.binary_cross_entropy_with_logits(logits, target.clamp(min=0), reduction="none")
    return (errors * (target >= 0)).mean()
