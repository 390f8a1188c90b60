"""Optical flow of a registered estimator, for datasets, which hold arrays and no tensors."""

from __future__ import annotations

import torch

from registry.protocols import FlowEstimator
from registry.type_aliases import Array


@torch.no_grad()
def estimate_flow(estimator: FlowEstimator, target: Array, source: Array) -> Array:
    """Return the displacements from target to source, in normalized coordinates.

    Shapes:
        (H, W, 3) uint8 RGB twice -> (H, W, 2)
    """
    first, second = (torch.tensor(each).movedim(-1, 0)[None] / 255 for each in (target, source))
    return estimator(first, second)[0].movedim(0, -1).contiguous().numpy()
