"""AutoLink's task: most of the source is masked, so the structure must come from the pose."""

from dataclasses import dataclass, replace
from typing import Literal

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.per_item_random import ItemRandom
from registry.contract import Batch, need
from registry.roles import TRANSFORMS


@TRANSFORMS.register_module("transforms/mask_patches")
@dataclass(kw_only=True, eq=False)
class MaskPatches:
    """Fill most patches of the source with grey, with a new mask in every step.

    Put this transform after all that warp or mirror. Masking applies only in training: given an
    unmasked source, a trained model mostly copies it.

    Args:
        input_key: ``driving`` derives the source from the driving image, as in AutoLink, whatever
            the pairs of the dataset; ``source`` masks the existing source.
        cells: the image is cut into cells x cells patches.
        mask_ratio: probability that a patch is masked.

    Shapes:
        Batch, seeds (B,) -> Batch
    Source: autolink sec 3
    """

    input_key: Literal["source", "driving"] = "source"
    cells: int = 16
    mask_ratio: float = 0.8

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        source = need(batch, self.input_key)
        draws = ItemRandom(seeds, 9, source.device).uniform(0, 1, 1, self.cells, self.cells)
        keep_mask = F.interpolate((draws > self.mask_ratio).to(source), size=source.shape[-2:])
        # grey is 0 for a network that maps images to [-1, 1]
        return replace(batch, source=torch.where(keep_mask > 0, source, 0.5))
