"""Teach the body parts of generated people, their order in depth, and which joints are shown."""

from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from registry.contract import Batch, Landmarks, Outputs, need
from registry.roles import LOSSES
from zoo.tracking.people.anatomy import JOINTS, LIMBS, NUM_FOUND_JOINTS, PARTS, get_partner

PRODUCER, PROVIDER = "pipelines/articulated", "datasets/body_parts (data.train)"
FOUND = ("parts", "shapes", "depths", "inside", "facing")
WHITE = 255
DEPTH_SCALE = 0.1  # metres; a larger error counts only linearly


@LOSSES.register_module("losses/body_parts")
class BodyParts(nn.Module):
    """weight * (cross-entropies of the parts and their whole shapes + others * the small terms).

    The small terms are the errors of the depths, of the direction in which the person faces, and of
    whether each joint is in the picture. Where the joints that were found have left and right
    exchanged, the labels are exchanged too, so that each part stays with its joints.

    Args:
        weight: loss weight.
        others: weight of the small terms.

    Shapes:
        outputs.landmarks (B, 15, 2), outputs.extra as ``encoders/body_parts`` has it, with
        ``parts`` for its maps; a batch of ``datasets/body_parts`` -> scalar
    Source: none
    """

    reads = (
        "landmarks",
        *(f"extra.{name}" for name in FOUND),
        *(f"batch.extra.{name}" for name in FOUND),
        "batch.keypoints",
        "batch.visible",
    )

    def __init__(self, *, weight: float = 1.0, others: float = 0.1) -> None:
        super().__init__()
        self.weight, self.others = weight, others

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        parts, shapes, depths, inside, facing = (
            need(outputs, f"extra.{name}", PRODUCER) for name in FOUND
        )
        labels, true_shapes, true_depths, true_inside, true_facing = (
            need(batch, f"extra.{name}", PROVIDER) for name in FOUND
        )
        joint_order, order = _match_sides(need(outputs, "landmarks").xy, batch)
        rows = torch.arange(len(order), device=order.device)[:, None]

        log_prob = parts.log_softmax(dim=1)[rows, F.pad(order + 1, (1, 0))]
        # Each cell of the maps is scored on the pixels that it covers.
        covered = F.pixel_unshuffle(labels[:, None], labels.shape[-1] // parts.shape[-1]).long()
        is_known = covered <= len(PARTS)
        part_loss = -(log_prob.gather(1, covered * is_known) * is_known).mean()
        target = true_shapes[rows, order].to(shapes) / WHITE
        shape_loss = len(PARTS) / 2 * F.binary_cross_entropy_with_logits(shapes, target)

        true_depths = true_depths[rows, order].to(depths)
        errors = (depths - true_depths.nan_to_num()) * true_depths.isfinite() / DEPTH_SCALE
        small = F.smooth_l1_loss(errors, torch.zeros_like(errors))
        small = small + F.mse_loss(facing, true_facing.to(facing))
        is_inside = true_inside[rows, joint_order].to(inside)
        small = small + 3 * F.binary_cross_entropy_with_logits(inside, is_inside)
        return self.weight * (part_loss + shape_loss + self.others * small)

    def example(self, make: Any) -> tuple[Outputs, Batch]:
        """Return inputs for ``registry.check``."""
        shapes = (
            (1 + len(PARTS), 8, 8),
            (len(PARTS), 4, 4),
            (len(PARTS),),
            (NUM_FOUND_JOINTS,),
            (2,),
        )
        found = {name: make.uniform(*shape) for name, shape in zip(FOUND, shapes)}
        truth = {name: make.uniform(*shape).detach() for name, shape in zip(FOUND, shapes)}
        truth["parts"] = (len(PARTS) * make.uniform(16, 16)).detach().byte()
        landmarks = Landmarks(xy=make.uniform(len(JOINTS), 2))
        keypoints, visible = make.uniform(NUM_FOUND_JOINTS, 2), truth["inside"]
        batch = Batch(keypoints=keypoints, visible=visible, extra=truth)
        return Outputs(landmarks=landmarks, extra=found), batch


@torch.no_grad()
def _match_sides(xy: Tensor, batch: Batch) -> tuple[Tensor, Tensor]:
    """Return for each joint (B, J) and part (B, P) that was found the index of its label."""
    truth, visible = need(batch, "keypoints", PROVIDER), need(batch, "visible", PROVIDER)
    joints = torch.arange(NUM_FOUND_JOINTS, device=xy.device).repeat(len(xy), 1)
    parts = torch.arange(len(PARTS), device=xy.device).repeat(len(xy), 1)
    for joint_pairs, part_pairs in LIMBS:
        own = [joint for pair in joint_pairs for joint in pair]
        other = [joint for pair in joint_pairs for joint in pair[::-1]]
        straight, crossed = (
            ((xy[:, order] - truth[:, own]).norm(dim=-1) * visible[:, own]).sum(dim=1, keepdim=True)
            for order in (own, other)
        )
        joints[:, own] = torch.where(crossed < straight, joints[:, other], joints[:, own])
        own = [part for pair in part_pairs for part in pair]
        other = list(map(get_partner, own))
        parts[:, own] = torch.where(crossed < straight, parts[:, other], parts[:, own])
    return joints, parts
