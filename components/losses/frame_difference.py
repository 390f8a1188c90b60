"""Keep the pose image on what moves between the two frames of a pair."""

import torch
from torch import Tensor, nn

from components.ops.grid import at_least_float32
from components.training.foreground import keep_on_subject
from registry.contract import Batch, Outputs, need
from registry.ports import Port
from registry.roles import LOSSES


@LOSSES.register_module("losses/frame_difference")
class FrameDifference(nn.Module):
    """weight * mean of (y + 1)^2 at still pixels and ``moving_weight`` * (y - 1)^2 at the others.

    The pose image y must be blank where source and target agree. Reconstruction localises the
    subject only after the decoder has learned to render it; this loss does so from the first step.
    It needs a fixed camera or a finder's masks; pixels outside these masks count as still. A pair
    contributes 0 if no pixels or more than half of them differ.

    Args:
        weight: loss weight.
        moving_weight: relative weight of the pixels that differ. Near 1, the pose image becomes a
            silhouette instead of a skeleton.
        threshold: a pixel is still if no channel differs by this much; colours are in [0, 1].

    Shapes:
        outputs.pose_image (B, 1, H, W), batch.source, batch.target (B, 3, H, W) -> scalar
    Range:
        the pose image is -1 where blank and 1 on a limb, as ``rasterizers/skeleton`` draws it
    Source: none
    """

    reads = (Port("pose_image", blank=-1), "batch.source", "batch.target")
    subtracts_background = True

    def __init__(
        self, *, weight: float = 1.0, moving_weight: float = 0.1, threshold: float = 0.05
    ) -> None:
        super().__init__()
        self.weight = weight
        self.moving_weight = moving_weight
        self.threshold = threshold

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        y = at_least_float32(need(outputs, "pose_image", "encoders/image_to_skeleton"))
        difference = (need(batch, "target") - need(batch, "source")).abs()
        moving = keep_on_subject(difference.amax(dim=1, keepdim=True), batch) >= self.threshold
        error = torch.where(moving, self.moving_weight * (y - 1).square(), (y + 1).square())
        fraction = moving.float().mean(dim=(1, 2, 3), keepdim=True)
        return self.weight * (error * ((fraction > 0) & (fraction <= 0.5))).mean()
