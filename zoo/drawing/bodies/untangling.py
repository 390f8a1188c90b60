"""Correct joints that no skeleton can have, by other peaks of their heatmaps.

A network reads each joint by itself. Unsure which side is which, it puts both elbows on one arm,
and it may take a ball before the chest for the head.
"""

import torch
from torch import Tensor

from components.ops.grid import plane
from components.ops.local_mean import find_peak, mean_around_peak
from zoo.drawing.bodies.geometry import EPSILON, to_unit
from zoo.tracking.people.anatomy import HEAD_TOP, HIPS, LIMBS, NECK, SHOULDERS

# Lengths are in a crop that is 2 wide.
PEAK_RADIUS = 0.1
SAME_PLACE = 0.06
MIN_SECOND_MASS = 0.3  # of both heatmaps of a pair together, which sum to 2
MIN_HEAD_COSINE = -0.2  # between the trunk and the head, which cannot fold back onto it
MIN_HEAD_MASS = 1e-3
MIN_TRUNK_SCORE = 0.7


def separate_pairs(xy: Tensor, prob: Tensor) -> Tensor:
    """Return joints (B, 14, 2) with one on each limb, given their heatmaps (B, 14, h, w).

    The two may have the wrong names, which does not matter for cutting a person out.
    """
    joints, cells = list(xy.unbind(dim=1)), plane(prob.shape[2], prob.shape[3], like=prob)
    for pairs, _ in LIMBS:
        for parents, (right, left) in zip((None, *pairs), pairs):
            is_apart = (cells - joints[right][:, None, None]).norm(dim=-1) > PEAK_RADIUS
            others = [prob[:, joint] * is_apart for joint in (right, left)]
            second, mass = _find_mode(others[0] + others[1])
            is_tangled = (joints[right] - joints[left]).norm(dim=-1) < SAME_PLACE
            is_tangled &= mass > MIN_SECOND_MASS
            if parents is None:
                is_right = others[0].sum(dim=(1, 2)) > others[1].sum(dim=(1, 2))
            else:  # the second peak belongs to the limb that begins on its side
                across = joints[parents[0]] - joints[parents[1]]
                is_right = ((second - joints[right]) * across).sum(dim=-1) > 0
            for joint, is_its in ((right, is_right), (left, ~is_right)):
                joints[joint] = second.where((is_tangled & is_its)[:, None], joints[joint])
    return torch.stack(joints, dim=1)


def raise_head(xy: Tensor, prob: Tensor, score: Tensor) -> Tensor:
    """Return joints (B, 14, 2) whose head lies beyond the neck, if the trunk is sure."""
    joints, cells = list(xy.unbind(dim=1)), plane(prob.shape[2], prob.shape[3], like=prob)
    neck = joints[NECK]
    upwards = to_unit((xy[:, SHOULDERS] - xy[:, HIPS]).sum(dim=1))
    cosines = (to_unit(cells - neck[:, None, None]) * upwards[:, None, None]).sum(dim=-1)
    top, mass = _find_mode(prob[:, HEAD_TOP] * (cosines > -MIN_HEAD_COSINE))
    is_folded = (to_unit(joints[HEAD_TOP] - neck) * upwards).sum(dim=-1) < MIN_HEAD_COSINE
    trunk_score = torch.stack([score[:, j] for j in (NECK, *SHOULDERS, *HIPS)]).mean(dim=0)
    is_folded &= (mass > MIN_HEAD_MASS) & (trunk_score > MIN_TRUNK_SCORE)
    joints[HEAD_TOP] = top.where(is_folded[:, None], joints[HEAD_TOP])
    return torch.stack(joints, dim=1)


def _find_mode(maps: Tensor) -> tuple[Tensor, Tensor]:
    """Return the place (B, 2) and the mass (B,) of the highest peak of maps (B, h, w)."""
    maps = maps[:, None] + EPSILON**2
    xy, mass = mean_around_peak(maps, find_peak(maps.detach()), PEAK_RADIUS)
    return xy[:, 0], mass[:, 0]
