"""Use each pair of images twice: once in each direction."""

import torch
from torch import Tensor

from components.ops.repeat import repeat_items
from registry.contract import Batch, need
from registry.roles import TRANSFORMS


@TRANSFORMS.register_module("transforms/both_ways")
class BothWays:
    """Append the batch with source and driving image exchanged.

    With ``symmetric_pairs`` the pipeline then encodes every image once and uses it twice. Only
    images, scenes, a finder's masks and ``extra`` are kept; both directions have the same
    ``extra``.

    Shapes:
        Batch of B, seeds (B,) -> Batch of 2 B
    """

    copies = 2
    fills = ("both_ways",)

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        driving, source = need(batch, "driving"), need(batch, "source")
        both = torch.cat((driving, source))
        target = both if batch.target is driving else torch.cat((need(batch, "target"), source))
        exchanged = torch.cat((source, driving))
        return Batch(
            both_ways=(exchanged, both),
            source=exchanged,
            driving=both,
            target=target,
            scene=_join(batch.scene, batch.source_scene),
            source_scene=_join(batch.source_scene, batch.scene),
            finder_mask=_join(batch.finder_mask, batch.source_finder_mask),
            source_finder_mask=_join(batch.source_finder_mask, batch.finder_mask),
            extra=repeat_items(batch.extra),
        )


def _join(first: Tensor | None, second: Tensor | None) -> Tensor | None:
    return None if first is None or second is None else torch.cat((first, second))
