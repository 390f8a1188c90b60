"""IMM's loss mask: pixels near the border of an image do not count."""

from dataclasses import replace

import torch
from torch import Tensor

from components.ops.grid import axis
from registry.contract import Batch, need
from registry.roles import TRANSFORMS


@TRANSFORMS.register_module("transforms/edge_weight")
class EdgeWeight:
    """Set the weight to 0 in a margin and 1 in the middle, with a smooth ramp between them.

    Put this transform before ``transforms/tps_pair``, which warps the weight together with the
    target.

    Of 128 pixels, 10 on each side have weight 0; the next 20 form the ramp 0.5 + 0.5 tanh(t / 0.4),
    t from -1 to 1.

    Shapes:
        Batch, seeds (B,) -> Batch with weight (B, 1, H, W)
    Source: imm sec 4
    """

    fills = ("weight",)

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        target = need(batch, "target")
        weight_x, weight_y = (
            self._ramp_1d(size, target) for size in (target.shape[-1], target.shape[-2])
        )
        weight = (weight_y[:, None] * weight_x).expand(len(target), 1, -1, -1)
        return replace(batch, weight=weight)

    @staticmethod
    def _ramp_1d(size: int, like: Tensor) -> Tensor:
        margin = round(10 / 128 * size)
        steps = round(20 / 128 * size)
        ramp = 0.5 + 0.5 * torch.tanh(axis(steps, "corners", like) / 0.4)
        weight = like.new_ones(size, dtype=ramp.dtype)
        weight[:margin] = 0
        weight[margin : margin + steps] = ramp
        return weight * weight.flip(0)
