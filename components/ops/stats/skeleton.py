"""Join tracked points into a skeleton, without labels."""

from __future__ import annotations

import torch
from torch import Tensor

from components.ops.warp import warp

NUM_SEGMENT_POINTS = 9  # at which a limb is compared with the mask
VARIATION_COST = 2.0  # of the deviation of a limb's length, against that length
BACKGROUND_COST = 4.0  # a limb that lies wholly beside the mask costs so many times more
EPSILON = 1e-6  # to scipy, a cost of 0 would mean no edge


def find_skeleton(xy: Tensor, confidence: Tensor, masks: Tensor) -> list[tuple[int, int]]:
    """Return the tree of K - 1 short limbs that keep their length and lie on the subject.

    Two feet may be near each other, but their distance varies, and the ground lies between them.

    Args:
        xy: (T, K, 2) in [-1, 1], on the CPU.
        confidence: (T, K) from 0 to 1.
        masks: (T, h, w), true on the subject.
    """
    from scipy.sparse.csgraph import minimum_spanning_tree  # slow to import

    weights = confidence[:, :, None] * confidence[:, None] + EPSILON
    weights /= weights.sum(dim=0)
    lengths = torch.cdist(xy, xy)
    mean_length = (weights * lengths).sum(dim=0)
    deviation = (weights * (lengths - mean_length).square()).sum(dim=0).sqrt()

    on_subject = torch.zeros_like(lengths)
    subject = masks[:, None].float()
    for step in range(NUM_SEGMENT_POINTS):
        points = torch.lerp(xy[:, :, None], xy[:, None], (step + 0.5) / NUM_SEGMENT_POINTS)
        on_subject += warp(subject, points, "border")[:, 0] / NUM_SEGMENT_POINTS
    beside = 1 - (weights * on_subject).sum(dim=0)

    cost = (mean_length + VARIATION_COST * deviation) * (1 + BACKGROUND_COST * beside)
    first, second = minimum_spanning_tree((cost + EPSILON).triu(1).numpy()).nonzero()
    return sorted((int(min(limb)), int(max(limb))) for limb in zip(first, second))
