"""Correct the masks of body parts by the colours of the picture itself."""

import torch
from torch import Tensor
from torch.nn import functional as F

REACH, STEP = 6, 2  # a cell is compared with so many others to each side, so many cells apart
COLOUR_DEVIATION = 0.06
MIN_LIKELIHOOD = 0.01
COLOUR_WEIGHT = 1.0
NUM_ROUNDS = 2


def refine_by_colour(logits: Tensor, image: Tensor) -> Tensor:
    """Return logits that favour, in each cell, the parts which have that colour nearby.

    A network that has learned from drawn hands misses a real thumb. Before a shirt, its colour
    still tells to which part it belongs.

    Shapes:
        (B, C, h, w), (B, 3, h, w) in [0, 1] -> (B, C, h, w)
    Source: none. Related: mean field inference in a dense CRF (Krähenbühl and Koltun, 2011)
    """
    with torch.no_grad():
        likenesses = [
            ((image - other).square().sum(dim=1, keepdim=True) / (-2 * COLOUR_DEVIATION**2))
            .clamp_min(-30)  # keeps denormals out
            .exp()
            for other in _shift_around(image)
        ]
        evidence = torch.zeros_like(logits)
        for _ in range(NUM_ROUNDS):
            sure = (logits + evidence).softmax(dim=1).square().clamp_min(1e-12)
            alike, total = torch.zeros_like(sure), torch.zeros_like(sure)
            for likeness, other in zip(likenesses, _shift_around(sure)):
                alike.addcmul_(likeness, other)
                total += other
            evidence = COLOUR_WEIGHT * (alike / (total + 1) + MIN_LIKELIHOOD).log()
    return logits + evidence


def _shift_around(maps: Tensor) -> list[Tensor]:
    """Return views of maps (B, C, h, w) that show each cell one of its neighbours."""
    height, width = maps.shape[-2:]
    padded = F.pad(maps, [REACH * STEP] * 4, mode="replicate")
    starts = range(0, 2 * REACH * STEP + 1, STEP)
    return [padded[..., y : y + height, x : x + width] for y in starts for x in starts]
