"""An augmentation of brightness."""

from dataclasses import replace

from torch import Tensor

from components.ops.per_item_random import ItemRandom
from registry import TRANSFORMS
from registry.contract import Batch, need

STREAM = 1001  # with a number of its own, a transform draws independently of the others


@TRANSFORMS.register_module("transforms/example/gamma")
class Gamma:
    """Apply a random gamma curve to the driving image; the target stays as it is.

    Args:
        strength: the exponent is drawn from 2 ** -strength to 2 ** strength.

    Shapes:
        Batch with driving (B, 3, H, W) in [0, 1], seeds (B,) -> Batch
    """

    keeps_finder_masks = True  # it moves no pixels

    def __init__(self, *, strength: float = 0.5) -> None:
        self.strength = strength

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        """Return a new batch, in which each item depends on its own seed alone."""
        driving = need(batch, "driving")
        random = ItemRandom(seeds, STREAM, driving.device)
        gamma = 2 ** random.uniform(-self.strength, self.strength, 1, 1, 1)  # (B, 1, 1, 1)
        return replace(batch, driving=driving.clamp(0, 1) ** gamma)
