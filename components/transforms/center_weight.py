"""Weights of pixels for photographs whose subject is in the middle."""

from dataclasses import replace

import torch
from torch import Tensor

from components.ops.grid import plane
from registry.contract import Batch, need
from registry.roles import TRANSFORMS


@TRANSFORMS.register_module("transforms/center_weight")
class CenterWeight:
    """Multiply ``batch.weight`` by a Gaussian that is 1 in the centre of the image.

    A small model then concentrates its landmarks on the subject, as with a tighter crop. Put this
    transform before ``transforms/tps_pair``, which warps the weight together with the target.

    Args:
        deviation: standard deviation of the Gaussian, in normalized coordinates.

    Shapes:
        Batch, seeds (B,) -> Batch with weight (B, 1, H, W)

    Raises:
        ValueError: ``deviation`` is not positive.
    Source: none
    """

    fills = ("weight",)

    def __init__(self, *, deviation: float = 0.35) -> None:
        if not deviation > 0:
            raise ValueError(f"deviation={deviation} must be above 0, such as 0.35.")
        self.deviation = deviation

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        target = need(batch, "target")
        height, width = target.shape[-2:]
        sq_distance = plane(height, width, like=target).square().sum(dim=-1)
        weight = torch.exp(-sq_distance / (2 * self.deviation**2))
        if batch.weight is not None:
            weight = weight * batch.weight
        return replace(batch, weight=weight.expand(len(target), 1, height, width))
