"""Supervise the mask and the regions of ``bottlenecks/regions`` with cut-out subjects."""

from dataclasses import replace
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.warmup import Warmup
from components.ops.grid import at_least_float32
from components.ops.image.rescale import shrink
from components.ops.regions import FOREGROUND_LOGIT, LOG_SHARES, SHADOW_LOGIT, Cutout, grid_cells
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES
from registry.testing.example_inputs import Example

MISS_WEIGHT = 1.5  # a missed pixel of the source's subject stays behind as a ghost
SPILL_WEIGHT = 0.1  # a predicted mask that is too wide only shows the source's own surroundings
FINAL_LAYOUT = 0.05  # the share of ``layout`` that remains after ``layout_steps``


@LOSSES.register_module("losses/regions")
class Regions(nn.Module):
    """Compare the encoder's and decoder's masks with the cut-out's, and regularise the regions.

    The regions are kept compact. They are first pulled towards the cells of a grid that divides the
    silhouette into equal areas. This layout term decays, and reconstruction then shapes the
    regions.

    Args:
        columns: columns of the layout grid; must divide the number of landmarks.
        segmentation: weight of the cross-entropy of the encoder's masks, in both images.
        cover: weight of the error of the mask that the decoder draws, if there is one.
        compactness: weight of the mean log-area of the ellipses, less the entropy of their sizes.
        layout: initial weight of the cross-entropy between regions and grid cells.
        layout_steps: training steps over which the ``layout`` weight decays.
        weight: loss weight.
        spill: weight of a false-positive pixel in the decoder's mask; a false negative has 1.

    Shapes:
        outputs.landmarks and source_landmarks, a batch of ``transforms/cut_and_paste`` -> scalar
    Raises:
        ValueError: the landmarks do not fill the columns.
    Source: none
    """

    reads = ("landmarks.cov", "source_landmarks", "batch.extra.cutouts")
    schedule_arguments = ("layout_steps",)

    def __init__(
        self,
        *,
        columns: int = 2,
        segmentation: float = 0.3,
        cover: float = 0.05,
        compactness: float = 0.005,
        layout: float = 0.02,
        layout_steps: int = 600,
        weight: float = 1.0,
        spill: float = SPILL_WEIGHT,
    ) -> None:
        super().__init__()
        self.weight = weight
        self._spill = spill
        self.columns = columns
        self.segmentation = segmentation
        self.cover = cover
        self.compactness = compactness
        self.layout = layout
        self.fading = Warmup(layout_steps)

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        poses = need(outputs, "source_landmarks"), need(outputs, "landmarks")
        logit, log_shares, cov = (
            torch.cat([need(pose, name, "bottlenecks/regions") for pose in poses])
            for name in (f"extra.{FOREGROUND_LOGIT}", f"extra.{LOG_SHARES}", "cov")
        )
        rows, rest = divmod(log_shares.shape[1], self.columns)
        if rest:
            raise ValueError(
                f"losses/regions: {log_shares.shape[1]} landmarks do not fill columns="
                f"{self.columns}. Make num_landmarks a multiple of it."
            )
        cutouts = need(batch, "extra.cutouts", "transforms/cut_and_paste").detach()
        small = shrink(torch.cat(cutouts.unbind(dim=1)), logit.shape[-2:])
        mask, is_placed, coordinates, shadow = Cutout.from_channels(small)

        weight = 1 + (MISS_WEIGHT - 1) * mask
        total = self.segmentation * F.binary_cross_entropy_with_logits(logit, mask, weight)
        if SHADOW_LOGIT in poses[0].extra:
            logit = torch.cat([pose.extra[SHADOW_LOGIT] for pose in poses])
            total = total + self.segmentation * F.binary_cross_entropy_with_logits(logit, shadow)
        cells = grid_cells(coordinates, rows, self.columns)
        disorder = -((cells * log_shares).sum(dim=1, keepdim=True) * is_placed).sum()
        layout = self.layout * (1 - self.fading()).clamp(min=FINAL_LAYOUT)
        total = total + layout * disorder / (is_placed.sum() + 1)

        areas = (log_shares.exp() * mask).sum(dim=(2, 3))
        shares = areas / (areas.sum(dim=1, keepdim=True) + 1e-3) + 1e-4
        determinant = (cov[..., 0, 0] * cov[..., 1, 1] - cov[..., 0, 1].square()).clamp(min=1e-10)
        spread = (areas * (determinant / shares).log()).sum() / (2 * areas.sum() + 1)
        total = total + self.compactness * spread
        if outputs.layers is None:
            return self.weight * total
        target = Cutout.from_channels(cutouts[:, 1])
        error = target.mask - at_least_float32(need(outputs.layers, "mask"))
        total = total + self.cover * torch.maximum(error, -self._spill * error).mean()
        return self.weight * total

    def example(self, make: Example) -> tuple[Any, ...]:
        def make_pose() -> Any:
            logits = make.uniform(make.landmarks + 1, 8, 8, low=-1)
            extra = {FOREGROUND_LOGIT: logits[:, :1], LOG_SHARES: logits[:, 1:].log_softmax(dim=1)}
            return replace(make.points(), extra=extra)

        outputs = Outputs(landmarks=make_pose(), source_landmarks=make_pose())
        return outputs, Batch(extra={"cutouts": make.uniform(2, 5, 16, 16)})
