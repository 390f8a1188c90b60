"""The factorized model's "temp, tps": sources are a warp of the target and another frame."""

from dataclasses import replace

import torch
from torch import Tensor

from components.ops.repeat import repeat_items
from components.ops.tps import match_aspect
from components.ops.warp import warp
from registry.contract import Batch, need
from registry.protocols import Warp
from registry.roles import TRANSFORMS


@TRANSFORMS.register_module("transforms/tps_and_temporal")
class TpsAndTemporal:
    """Double the batch: the first sources are the warped targets, the others the dataset's.

    It must be the last transform, because the seeds are those of the original items.

    Args:
        source_warp: sampler of the splines that warp the targets.

    Shapes:
        Batch of B, seeds (B,) -> Batch of 2 B
    Source: factorized sec 4; factorized table 1
    """

    copies = 2

    def __init__(self, *, source_warp: Warp) -> None:
        self.source_warp = source_warp

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        driving, source = need(batch, "driving"), need(batch, "source")
        # the target, because driving may be jittered
        image = driving if batch.target is None else batch.target
        spline = match_aspect(self.source_warp(seeds, 2, image.device), image)
        grid = spline.grid(*image.shape[-2:])
        doubled: Batch = repeat_items(batch)
        sources = torch.cat((warp(image, grid, padding="border"), source))
        masks = None
        if batch.finder_mask is not None and batch.source_finder_mask is not None:
            warped_mask = warp(batch.finder_mask, grid, padding="border")
            masks = torch.cat((warped_mask, batch.source_finder_mask))
        return replace(doubled, source=sources, source_finder_mask=masks, flow=None)
